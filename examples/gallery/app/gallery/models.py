from django.db import models


class Picture(models.Model):
    original = models.ImageField(upload_to="originals")
    thumbnail = models.ImageField(upload_to="thumbnails", blank=True)


class Report(models.Model):
    """What the nightly job has counted."""

    created = models.DateTimeField(auto_now_add=True)
    pictures = models.IntegerField()
