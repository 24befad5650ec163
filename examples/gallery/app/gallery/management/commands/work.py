from django.core.management.base import BaseCommand
from gallery.tasks import queue
from rq import Worker


class Command(BaseCommand):
    help = "Run the queue's jobs until SIGTERM."

    def handle(self, *args, **options):
        Worker([queue], connection=queue.connection).work()
