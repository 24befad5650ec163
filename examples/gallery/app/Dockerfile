ARG BASE=debian:12-slim
FROM ${BASE}
RUN apt-get update \
    && apt-get install --yes --no-install-recommends curl gunicorn python3-django python3-pil python3-psycopg2 python3-rq \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 999 gallery \
    && install --directory --owner=gallery /uploads
ENV PYTHONUNBUFFERED=1 DJANGO_SETTINGS_MODULE=gallery.settings
WORKDIR /app
COPY --chown=gallery . .
USER gallery
EXPOSE 8000
CMD ["gunicorn", "--bind=:8000", "--threads=4", "django.core.wsgi:get_wsgi_application()"]
