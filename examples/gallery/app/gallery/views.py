import logging

from django.forms import modelform_factory
from django.http import FileResponse, Http404, HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import path, re_path

from . import VERSION, tasks
from .models import Picture

log = logging.getLogger(__name__)
Upload = modelform_factory(Picture, fields=["original"])


def show_gallery(request):
    """Show the newest pictures, or store the one that is posted."""
    form = Upload(request.POST, request.FILES) if request.method == "POST" else Upload()
    if form.is_valid():
        picture = form.save()
        tasks.queue.enqueue(tasks.make_thumbnail, picture.pk)
        log.info("stored picture %s", picture.pk)
        return redirect(f"/#{picture.pk}")
    values = {"form": form, "pictures": Picture.objects.order_by("-pk")[:50], "version": VERSION}
    return render(request, "gallery.html", values, status=400 if form.errors else 200)


def send_file(request, number, size):
    file = getattr(get_object_or_404(Picture, pk=number), size)
    if not file:
        raise Http404("the worker has not made it yet")
    return FileResponse(file.open())


def check_health(request):
    """Answer 200 if this version of the code can read the database."""
    Picture.objects.first()
    return HttpResponse(VERSION)


urlpatterns = [
    path("", show_gallery),
    re_path(r"^(?P<number>\d+)/(?P<size>original|thumbnail)$", send_file),
    path("health", check_health),
]
