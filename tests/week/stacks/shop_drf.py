"""A shop in Django REST framework, with the package for receipts. `X-Account` names the caller."""

import os

import stripe
from django.contrib.auth.models import User
from django.db import models
from oncegate_receipts import stable_id
from rest_framework import authentication, permissions, routers, serializers, viewsets

stripe.api_key = os.environ["PROVIDER_KEY"]
stripe.api_base = f"http://127.0.0.1:{os.environ['PROVIDER_PORT']}"
stripe.enable_telemetry = False


class AccountAuthentication(authentication.BaseAuthentication):
    def authenticate(self, request):
        account = request.headers.get("X-Account")
        return (User(username=account), None) if account else None

    def authenticate_header(self, request):
        return "Account"


class Payment(models.Model):
    account = models.TextField()
    reference = models.TextField()
    amount = models.IntegerField()
    charge = models.TextField(null=True)

    class Meta:
        app_label = "shop"
        db_table = "payments"


class PaymentSerializer(serializers.ModelSerializer):
    class Meta:
        model = Payment
        fields = ["id", "reference", "amount"]


class PaymentViewSet(viewsets.ModelViewSet):
    queryset = Payment.objects.all()
    serializer_class = PaymentSerializer
    authentication_classes = [AccountAuthentication]
    permission_classes = [permissions.IsAuthenticated]

    def perform_create(self, serializer):
        payment = serializer.save(account=self.request.user.username)
        intent = stripe.PaymentIntent.create(
            amount=payment.amount,
            currency="eur",
            description=payment.reference,
            metadata={"payment": stable_id("payment")},
            idempotency_key=stable_id("charge"),
        )
        payment.charge = intent.id
        payment.save()


router = routers.SimpleRouter(trailing_slash=False)
router.register("v1/payments", PaymentViewSet)
urlpatterns = router.urls
