"""What CONN_HEALTH_CHECKS does from Django 4.1 on."""

from typing import Callable

from django.db import connection
from django.http import HttpRequest, HttpResponse

View = Callable[[HttpRequest], HttpResponse]


def reconnect(view: View) -> View:
    """Close a dead connection, or each process fails one request after a restart of PostgreSQL."""

    def checked(request: HttpRequest) -> HttpResponse:
        if request.path != "/health" and connection.connection and not connection.is_usable():
            connection.close()
        return view(request)

    return checked
