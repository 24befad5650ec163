---
# For a first try: plain HTTP on every machine. docker compose adds this file unless files are named with -f.
services:
  web:
    ports: ["8000:8000"]
