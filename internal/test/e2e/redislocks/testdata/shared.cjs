// Usage: shared.cjs URL locks|errors CODE|multi. Runs that check with node-redis, on one connection.
'use strict';

const assert = require('node:assert/strict');
const { createClient, defineScript, ErrorReply } = require('redis');

const TTL = 100000;

const ifOwned = (call) => defineScript({
  NUMBER_OF_KEYS: 1,
  SCRIPT: `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call(${call}) end return 0`,
  parseCommand(parser, key, ...args) {
    parser.pushKey(key);
    parser.push(...args.map(String));
  },
  transformReply: (reply) => reply === 1,
});

const [url, check, code] = process.argv.slice(2);
const scripts = { extend: ifOwned("'pexpire', KEYS[1], ARGV[2]"), release: ifOwned("'del', KEYS[1]") };
const client = createClient({ url, scripts });

const acquire = async (key, owner) => await client.set(key, owner, { NX: true, PX: TTL }) === 'OK';
const concurrently = (count, action) => Promise.all(Array.from({ length: count }, (_, i) => action(i)));
const raises = (code, reply) => assert.rejects(reply, (error) => error instanceof ErrorReply && error.message.startsWith(code));

async function locks() {
  // After NOSCRIPT the client would send a script again, behind later commands.
  for (const script of Object.values(scripts)) await client.scriptLoad(script.SCRIPT);

  // Each reply belongs to its own command, and all 200 locks are held at once.
  await concurrently(200, async (i) => {
    assert.deepEqual(await Promise.all([acquire(`node:${i}`, `owner ${i}`), acquire(`node:${i}`, 'other')]), [true, false]);
  });
  await concurrently(200, async (i) => {
    const key = `node:${i}`;
    const [extended, extendedByOther, releasedByOther, owner, ttl] = await Promise.all([
      client.extend(key, `owner ${i}`, 3 * TTL), client.extend(key, 'other', 1), client.release(key, 'other'), client.get(key), client.pTTL(key),
    ]);
    assert.deepEqual([extended, extendedByOther, releasedByOther, owner], [true, false, false, `owner ${i}`]);
    assert.ok(2 * TTL < ttl && ttl <= 3 * TTL, `TTL ${ttl}`);
  });
  // Commands on one key take effect in order, although none waits for the previous reply.
  await concurrently(200, async (i) => {
    const key = `node:${i}`;
    const replies = await Promise.all([
      client.release(key, `owner ${i}`), acquire(key, 'next'), client.release(key, `owner ${i}`), client.release(key, 'next'), client.exists(key),
    ]);
    assert.deepEqual(replies, [true, true, false, true, 0]);
  });

  const held = new Set();
  let conflicts = 0;
  await concurrently(12, async (worker) => {
    const key = `node:contended:${worker % 3}`;
    for (let round = 0; round < 5; round++) {
      const owner = `${worker}.${round}`;
      while (!await acquire(key, owner)) conflicts++;
      assert.ok(!held.has(key), `${key} has two holders`);
      held.add(key);
      assert.ok(await client.extend(key, owner, 2 * TTL));
      held.delete(key);
      assert.ok(await client.release(key, owner));
    }
  });
  assert.ok(conflicts > 0);
}

async function errors() {
  await Promise.all([
    raises(code, acquire('failing-acquire', 'owner')),
    raises(code, client.extend('failing-extend', 'owner', TTL)),
    raises(code, client.release('failing-release', 'owner')),
  ]);
}

async function multi() {
  assert.ok(await acquire('held', 'before'));
  await raises('REFUSED', client.multi().set('free', 'inside', { NX: true, PX: TTL }).del('held').exec());
  assert.deepEqual(await client.mGet(['held', 'free']), ['before', null]);
}

async function main() {
  await client.connect();
  const id = await client.clientId();
  await { locks, errors, multi }[check]();
  assert.equal(await client.clientId(), id, 'the client reconnected');
  await client.close();
  console.log('passed');
}

main();
