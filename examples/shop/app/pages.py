"""The service shop: a form for orders, and a page for each of them."""

from django import forms
from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import path

from app.health import health
from app.jobs import ship_later
from app.models import Order

OrderForm = forms.modelform_factory(Order, fields=["item"])


def index(request: HttpRequest) -> HttpResponse:
    form = OrderForm(request.POST if request.method == "POST" else None)
    if form.is_valid():
        number = form.save().pk
        ship_later(number)
        return redirect(order, number)
    context = {"form": form, "count": Order.objects.count(), "release": settings.RELEASE}
    return render(request, "page.html", context, status=400 if form.is_bound else 200)


def order(request: HttpRequest, number: int) -> HttpResponse:
    context = {"order": get_object_or_404(Order, pk=number), "release": settings.RELEASE}
    return render(request, "page.html", context)


urlpatterns = [path("", index), path("orders/<int:number>", order), path("health", health)]
