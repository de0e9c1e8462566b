"""A payment API in Django REST framework, with token authentication and guests."""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from types import SimpleNamespace

import provider
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.db import IntegrityError, connection, models, transaction
from django.http import StreamingHttpResponse
from oncegate_receipts import stable_id

os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
wsgi, app = get_wsgi_application(), get_asgi_application()

# These need the settings.
from rest_framework import authentication, exceptions, routers, serializers, viewsets  # noqa: E402
from rest_framework.decorators import action  # noqa: E402
from rest_framework.response import Response  # noqa: E402

post = action(detail=False, methods=["post"])


class Payment(models.Model):
    ref = models.TextField()

    class Meta:
        app_label = "shop"
        db_table = "payments"


class PaymentSerializer(serializers.ModelSerializer):
    class Meta:
        model = Payment
        fields = ["id", "ref"]


class Tokens(authentication.TokenAuthentication):
    def authenticate_credentials(self, key: str) -> tuple[object, str]:
        if key != "good":
            raise exceptions.AuthenticationFailed()
        return SimpleNamespace(is_authenticated=True), key


class Payments(viewsets.ModelViewSet):
    queryset = Payment.objects.all()
    serializer_class = PaymentSerializer
    authentication_classes = [Tokens]

    def pay(self, database: str = "default") -> Payment:
        return Payment.objects.using(database).create(ref=self.request.data["ref"])

    @post
    def charge(self, request) -> Response:
        with transaction.atomic(durable=True):
            payment = self.pay()
        provider.call(payment.ref, stable_id("charge"))
        return Response(payment.pk, 201)

    @post
    def decline(self, request) -> Response:
        self.pay()
        with transaction.atomic():
            self.pay()
            error = exceptions.APIException()
            error.status_code = request.data["status"]
            raise error

    @post
    def conflict(self, request) -> Response:
        first = [self.pay() for _ in range(40)][0]
        with suppress(IntegrityError):
            Payment.objects.create(pk=first.pk, ref=first.ref)
        self.pay()
        return Response(status=409)

    @post
    def aborted(self, request) -> Response:
        first = self.pay()
        with transaction.atomic(), suppress(IntegrityError):
            if request.data.get("how") == "write":
                self.pay()
            connection.cursor().execute("INSERT INTO payments VALUES (%s, '')", [first.pk])
        return Response(status=request.data["status"])

    @post
    def later(self, request) -> Response:
        def hook() -> None:
            provider.call(request.data["ref"], "later")
            self.pay()

        with suppress(KeyError), transaction.atomic():
            transaction.on_commit(hook)
            raise KeyError
        with transaction.atomic():
            self.pay()
            transaction.on_commit(hook)
        return Response(status=request.data["status"])

    @post
    def stream(self, request) -> StreamingHttpResponse:
        response = StreamingHttpResponse(str(self.pay().pk) for _ in range(2))
        response.set_cookie("a", "1", httponly=True)
        response.set_cookie("b", "2")
        return response

    @post
    def replica(self, request) -> Response:
        self.pay()
        return Response(Payment.objects.using("other").count(), 201)

    @post
    def escape(self, request) -> Response:
        self.pay()
        with suppress(Exception):
            match request.data["how"]:
                case "other":
                    self.pay("other")
                case "thread":
                    with ThreadPoolExecutor() as pool:
                        pool.submit(self.pay).result()
                case "driver":
                    connection.close()
                case "uncommitted":
                    transaction.set_autocommit(False)
                case statement:
                    connection.cursor().execute(statement)
            self.pay()
        return Response(status=201)


router = routers.SimpleRouter()
router.register("payments", Payments)
urlpatterns = router.urls
