FROM python:3.13-slim
RUN pip install --no-cache-dir bottle gunicorn psycopg2-binary redis
WORKDIR /app
COPY app.py .
USER nobody
EXPOSE 8000
CMD ["gunicorn", "--bind=:8000", "--threads=4", "app:app"]
