"""The tables of the shop."""

from django.db import models


class Order(models.Model):
    item = models.CharField(max_length=100)
    # The release of the worker. It is empty while the order waits.
    shipped_by = models.CharField(max_length=128, default="")
