"""The queue in Redis, and its job."""

from django.conf import settings
from django.db import connection
from redis import Redis
from rq import Queue

from app.models import Order

queue = Queue(connection=Redis(
    settings.REDIS_HOST, password=settings.REDIS_PASSWORD, socket_connect_timeout=3,
))


def ship(number: int) -> None:
    """Ship an order and all earlier ones: RQ can lose the job that arrives while a worker stops."""
    Order.objects.filter(pk__lte=number, shipped_by="").update(shipped_by=settings.RELEASE)
    connection.close()  # each job has a process of its own
