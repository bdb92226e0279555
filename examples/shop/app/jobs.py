"""The queue in Redis, and its job."""

import logging
import socket

from django.conf import settings
from django.db import connection
from redis import Redis, RedisError
from rq import Queue

from app.models import Order

# Without keepalives, a worker waits for seven minutes on a host that has lost its power.
queue = Queue(connection=Redis(
    settings.REDIS_HOST, password=settings.REDIS_PASSWORD, socket_connect_timeout=3,
    health_check_interval=1, socket_keepalive=True,
    socket_keepalive_options={socket.TCP_KEEPIDLE: 5, socket.TCP_KEEPINTVL: 2},
))


def ship_later(number: int) -> None:
    """The order is stored already, so an error would make the customer order twice."""
    try:
        queue.enqueue(ship, number)
    except RedisError:
        logging.exception("order %d waits for the next one", number)


def ship(number: int) -> None:
    """Ship an order and all earlier ones: RQ can lose the job that arrives while a worker stops."""
    Order.objects.filter(pk__lte=number, shipped_by="").update(shipped_by=settings.RELEASE)
    connection.close()  # each job has a process of its own
