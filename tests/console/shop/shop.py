"""A Django shop as a tutorial would write it. Takes a database file and the URL of a provider."""

import sys
from urllib.request import ProxyHandler, build_opener

from django import forms
from django.conf import settings
from django.contrib import messages
from django.core.management import call_command
from django.core.servers.basehttp import run
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import path

DATABASE, PROVIDER = sys.argv[1:]

HEAD = '<!doctype html><link rel="icon" href="data:,">'
PAGES = {
    "checkout": HEAD + '<form method="post">{% csrf_token %}{{ form }}<button>Buy</button></form>',
    "thanks": HEAD + "<main>{% for message in messages %}{{ message }}{% endfor %}</main>",
}
TEMPLATES = {
    "BACKEND": "django.template.backends.django.DjangoTemplates",
    "OPTIONS": {
        "loaders": [("django.template.loaders.locmem.Loader", PAGES)],
        "context_processors": ["django.contrib.messages.context_processors.messages"],
    },
}
SQLITE = {"ENGINE": "django.db.backends.sqlite3", "NAME": DATABASE, "OPTIONS": {"timeout": 60}}
settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    DATABASES={"default": SQLITE},
    INSTALLED_APPS=["django.contrib.sessions", "django.contrib.messages"],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.common.CommonMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "django.contrib.messages.middleware.MessageMiddleware",
    ],
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
    TEMPLATES=[TEMPLATES],
)


class OrderForm(forms.Form):
    name = forms.CharField()


def checkout(request: HttpRequest) -> HttpResponse:
    form = OrderForm(request.POST or None)
    if form.is_valid():
        cart = request.session.pop("cart")
        with build_opener(ProxyHandler({})).open(PROVIDER, cart.encode()) as charge:
            number = int(charge.read())
        messages.success(request, f"Order {number} for {form.cleaned_data['name']}")
        return redirect("/thanks/")
    request.session["cart"] = "a teapot"
    return render(request, "checkout", {"form": form})


urlpatterns = [path("checkout/", checkout), path("thanks/", render, {"template_name": "thanks"})]

application = get_wsgi_application()
call_command("migrate", verbosity=0)
run("127.0.0.1", 0, application, threading=True, on_bind=lambda port: print(port, flush=True))
