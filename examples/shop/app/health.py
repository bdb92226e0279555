"""The health path of both services."""

from django.http import HttpRequest, HttpResponse


def health(request: HttpRequest) -> HttpResponse:
    """Leave the database out: its failure would take all hosts out of the load balancer."""
    return HttpResponse("ok\n", content_type="text/plain")
