"""The service api: the numbers of orders, as JSON."""

from django.conf import settings
from django.http import HttpRequest, JsonResponse
from django.urls import path

from app.health import health
from app.models import Order


def orders(request: HttpRequest) -> JsonResponse:
    return JsonResponse({
        "orders": Order.objects.count(),
        "waiting": Order.objects.filter(shipped_by="").count(),
        "release": settings.RELEASE,
    })


urlpatterns = [path("orders", orders), path("health", health)]
