"""A FastAPI handler that locks and commits. It needs the table account(id, balance) in accounts.db."""

import aiosqlite
from fastapi import FastAPI, Response

import holdfast

STATUS = {"done": 200, "busy": 409, "unavailable": 503, "lost": 500}

app = FastAPI()
locks = holdfast.AsyncClient.from_env()  # its waiters need no thread


@app.post("/deposit/{account_id}")
async def deposit(account_id: int) -> Response:
    async def add_one(lock: holdfast.AsyncLock) -> None:
        async with aiosqlite.connect("accounts.db") as db:  # an async driver, so that a cancellation stops the work
            [(balance,)] = await db.execute_fetchall("SELECT balance FROM account WHERE id = ?", [account_id])
            await db.execute("UPDATE account SET balance = ? WHERE id = ?", [balance + 1, account_id])
            await db.commit()  # before the release

    result = await locks.try_with_lock(f"accounts/{account_id}", add_one, wait=10, max_hold=60)
    return Response(status_code=STATUS[result.outcome])
