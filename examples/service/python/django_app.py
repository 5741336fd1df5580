"""A Django view that locks and commits, with its model and route."""

from django.db import models, transaction
from django.http import HttpRequest, HttpResponse
from django.urls import path
from django.views.decorators.http import require_POST

import holdfast

STATUS = {"done": 200, "busy": 409, "unavailable": 503, "lost": 500}

locks = holdfast.Client.from_env()


class Account(models.Model):
    balance = models.IntegerField()

    class Meta:
        app_label = "accounts"
        db_table = "account"


@transaction.non_atomic_requests  # ATOMIC_REQUESTS would commit after the release
@require_POST
def deposit(request: HttpRequest, account_id: int) -> HttpResponse:
    @transaction.atomic(durable=True)  # commits on return, and refuses to run in an outer transaction
    def add_one(lock: holdfast.Lock) -> None:
        account = Account.objects.get(pk=account_id)
        account.balance += 1
        account.save()
        if not lock.held:  # a loss cannot stop a thread
            transaction.set_rollback(True)

    result = locks.try_with_lock(f"accounts/{account_id}", add_one, wait=10, max_hold=60)
    return HttpResponse(status=STATUS[result.outcome])


urlpatterns = [path("deposit/<int:account_id>", deposit)]
