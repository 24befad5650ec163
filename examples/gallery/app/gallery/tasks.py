"""Work that the web servers leave to the worker, through a queue in Redis."""

import io

from django.conf import settings
from django.core.files.base import ContentFile
from PIL import Image
from redis import Redis
from rq import Queue

from .models import Picture

queue = Queue(connection=Redis.from_url(settings.REDIS_URL))


def make_thumbnail(number):
    picture, small = Picture.objects.get(pk=number), io.BytesIO()
    with Image.open(picture.original) as image:
        image.thumbnail((128, 128))
        image.convert("RGB").save(small, "JPEG")
    picture.thumbnail.save(f"{number}.jpg", ContentFile(small.getvalue()))
