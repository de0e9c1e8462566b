"""The settings of the Django application."""

import os

SECRET_KEY = "test"
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "app_django"
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "rest_framework"]
MIDDLEWARE = ["django.middleware.common.CommonMiddleware"]
DATABASES = {
    alias: {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": os.environ["PGDATABASE"],
        "CONN_MAX_AGE": None if os.environ["DRIVER"] == "wsgi" else 0,
        "ATOMIC_REQUESTS": os.environ["MODE"] == "options" and alias == "default",
    }
    for alias in ("default", "other")
}
if os.environ["MODE"] != "without":
    MIDDLEWARE += ["oncegate_receipts.django.Receipts"]
if os.environ["MODE"] == "options":
    ONCEGATE_RECEIPTS = {
        "rollback_4xx": True,
        "table": os.environ["TABLE"],
        "caller": lambda request: request.headers.get("Account"),
    }
