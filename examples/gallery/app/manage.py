"""Django's command line. The Dockerfile names the settings."""

from django.core.management import execute_from_command_line

execute_from_command_line()
