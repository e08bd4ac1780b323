-- The door: what is in here was taken in. Others may add to it, in a transaction of their own.
CREATE TABLE IF NOT EXISTS outbox (
  number NUMBERED, topic TEXT NOT NULL, body TEXT NOT NULL, key TEXT NOT NULL DEFAULT RANDOM, line TEXT);

-- A message for one receiver. It is tried again, or it ended, at `time`. Its pauses began anew after `base` tries.
CREATE TABLE IF NOT EXISTS deliveries (
  number NUMBERED, id TEXT NOT NULL, receiver TEXT NOT NULL, topic TEXT NOT NULL, line TEXT, body TEXT NOT NULL,
  state TEXT NOT NULL DEFAULT 'waiting', tries BIGINT NOT NULL DEFAULT 0, base BIGINT NOT NULL DEFAULT 0,
  time BIGINT NOT NULL, log TEXT NOT NULL DEFAULT '', UNIQUE (id, receiver));
CREATE INDEX IF NOT EXISTS deliveries_open ON deliveries (state, number, receiver) WHERE state <> 'done';
CREATE INDEX IF NOT EXISTS deliveries_ended ON deliveries (time) WHERE state <> 'waiting';
CREATE INDEX IF NOT EXISTS deliveries_lines ON deliveries (receiver, line, number)
  WHERE state = 'waiting' AND line IS NOT NULL;
