"""A Django site that queries its database before, under and after a lock."""

import os
import time
from typing import Any

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import JsonResponse
from django.urls import path

import startup

database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
settings.configure(
    ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], DATABASES={"default": database}, DEBUG_PROPAGATE_EXCEPTIONS=True
)


def query() -> None:
    with connection.cursor() as cursor:
        cursor.execute("select 1")


def order(request: Any) -> Any:
    inherited = startup.lock.held and os.getpid() != startup.importer
    query()
    with startup.client.lock(os.environ["KEY"], wait=20) as lock:
        began = time.monotonic()
        query()
        time.sleep(0.005)  # other requests run meanwhile
        ended = time.monotonic()
    query()
    return JsonResponse(dict(token=lock.token, began=began, ended=ended, inherited=inherited, startup=startup.lock.key))


urlpatterns = [path("order", order)]
application = get_wsgi_application()
