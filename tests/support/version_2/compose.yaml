---
name: shop
services:
  app: {image: "app:1", command: [serve, "db:5432", "app:80"], ports: ["8080:80"], scale: 2}
  db: {image: "db:1", volumes: ["data:/data"], expose: [5432]}
  migrate: {image: "migrate:1", command: [migrate, "db:5432"], deploy: {mode: replicated-job}}
volumes: {data: }
