"""The settings and the entry point of shop_drf.py."""

import os
from importlib import import_module

from django.conf import settings
from django.core.wsgi import get_wsgi_application

database = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}
settings.configure(
    ALLOWED_HOSTS=["127.0.0.1"],
    DATABASES={"default": database},
    INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth", "rest_framework"],
    MIDDLEWARE=["oncegate_receipts.django.Receipts"],
    ROOT_URLCONF="shop_drf",
    SECRET_KEY="test",
)
application = get_wsgi_application()
# Otherwise each worker would import it during its first request.
import_module(settings.ROOT_URLCONF)
