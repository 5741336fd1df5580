// Usage: ioredis.cjs redlock4|redlock5|redis-semaphore URL locks|errors CODE|multi. Runs that check with that library.
'use strict';

const assert = require('node:assert/strict');
const { setTimeout: sleep } = require('node:timers/promises');
const Redis = require('ioredis');
const { Mutex } = require('redis-semaphore');
const Redlock4 = require('redlock');
const Redlock5 = require('redlock5');

const TTL = 100000;

const [library, url, check, code] = process.argv.slice(2);
const [client, otherClient] = [new Redis(url), new Redis(url)];

const raises = (code, reply) => assert.rejects(reply, (error) => error instanceof Redis.ReplyError && error.message.startsWith(code));

async function assertHeld(keys, value, minTTL, maxTTL) {
  for (const key of keys) {
    assert.equal(await otherClient.get(key), value, `the holder of ${key}`);
    const ttl = await otherClient.pttl(key);
    assert.ok(minTTL < ttl && ttl <= maxTTL, `${key} has the TTL ${ttl}`);
  }
}

const assertFree = async (...keys) => assert.equal(await otherClient.exists(keys), 0, `${keys} must be free`);

function redlockChecks({ Redlock, Lock, failure, event, release }) {
  // The library raises the same error for a held key as for an error reply. Only its events differ.
  const replyErrors = [];
  const [first, second] = [client, otherClient].map((c) => new Redlock([c]).on(event, (error) => {
    if (error.name !== 'ResourceLockedError') replyErrors.push(error.message);
  }));
  const fails = (result) => assert.rejects(result, { name: failure });

  async function cycle(keys, spare) {
    let lock = await first.acquire(keys, TTL);
    await assertHeld(keys, lock.value, TTL / 2, TTL);
    // An acquire takes all of its keys or none, and a stranger changes nothing.
    const stranger = () => new Lock(second, keys, 'stranger');
    await Promise.all([fails(second.acquire([spare, keys.at(-1)], TTL)), fails(stranger().extend(1)), fails(release(stranger()))]);
    await assertFree(spare);
    lock = await lock.extend(3 * TTL);
    await assertHeld(keys, lock.value, 2 * TTL, 3 * TTL);
    await release(lock);
    await assertFree(...keys);
    lock = await second.acquire(keys, TTL);
    await assertHeld(keys, lock.value, TTL / 2, TTL);
    await release(lock);
  }

  return {
    async locks() {
      await Promise.all([
        cycle([`${library}:single`], `${library}:spare1`),
        cycle(['a', 'b', 'c'].map((name) => `${library}:${name}`), `${library}:spare2`),
      ]);
      assert.deepEqual(replyErrors, []);
    },
    async errors() {
      await Promise.all([
        fails(first.acquire(['failing-acquire'], TTL)),
        fails(new Lock(first, ['failing-extend'], 'owner').extend(TTL)),
        fails(release(new Lock(first, ['failing-release'], 'owner'))),
      ]);
      assert.deepEqual([...new Set(replyErrors.map((message) => message.split(' ')[0]))], [code]);
    },
  };
}

const mutexChecks = {
  async locks() {
    const key = 'mutex:job';
    const first = new Mutex(client, 'job');
    await first.acquire();
    await assertHeld([key], first.identifier, 0, 10000);
    assert.equal(await new Mutex(otherClient, 'job', { acquireAttemptsLimit: 3 }).tryAcquire(), false);
    await new Mutex(otherClient, 'job', { identifier: 'stranger', acquiredExternally: true }).release();
    await assertHeld([key], first.identifier, 0, 10000);
    await first.release();
    await assertFree(key);

    // The default refresh would come after 8 s.
    const second = new Mutex(otherClient, 'job', { lockTimeout: TTL, refreshInterval: 100 });
    await second.acquire();
    assert.equal(await client.pexpire(key, TTL / 2), 1);
    for (let i = 0; i < 500 && await client.pttl(key) <= TTL / 2; i++) await sleep(20);
    await assertHeld([key], second.identifier, TTL / 2, TTL);
    await second.release();
    await assertFree(key);
  },
  async errors() {
    const held = (name) => new Mutex(client, name, { identifier: 'owner', acquiredExternally: true });
    await raises(code, new Mutex(client, 'failing-acquire').acquire());
    await raises(code, held('failing-extend').acquire());
    await raises(code, held('failing-release').release());
  },
  async multi() {
    assert.equal(await client.set('held', 'before', 'PX', TTL, 'NX'), 'OK');
    await raises('EXECABORT', client.multi().set('free', 'inside', 'PX', TTL, 'NX').del('held').exec());
    assert.deepEqual(await client.mget('held', 'free'), ['before', null]);
  },
};

const libraries = {
  'redlock4': () => redlockChecks({
    Redlock: Redlock4, Lock: Redlock4.Lock, failure: 'LockError', event: 'clientError', release: (lock) => lock.unlock(),
  }),
  'redlock5': () => redlockChecks({
    Redlock: Redlock5.default, Lock: Redlock5.Lock, failure: 'ExecutionError', event: 'error', release: (lock) => lock.release(),
  }),
  'redis-semaphore': () => mutexChecks,
};

async function main() {
  const id = await client.client('ID');
  await libraries[library]()[check]();
  assert.equal(await client.client('ID'), id, 'the client reconnected');
  await Promise.all([client.quit(), otherClient.quit()]);
  console.log('passed');
}

main();
