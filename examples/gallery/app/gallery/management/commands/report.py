from django.core.management.base import BaseCommand
from gallery.models import Picture, Report


class Command(BaseCommand):
    help = "Record how many pictures there are."

    def handle(self, *args, **options):
        report = Report.objects.create(pictures=Picture.objects.count())
        self.stdout.write(f"report {report.pk}: {report.pictures} pictures")
