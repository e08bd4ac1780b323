-- Messages that were accepted but not yet routed. Applications may insert rows in their own transactions.
CREATE TABLE courier_outbox (
    number {auto_number},
    topic TEXT NOT NULL,
    idempotency_key TEXT NOT NULL DEFAULT {random},
    ordering_key TEXT,
    body TEXT NOT NULL
);
CREATE INDEX courier_outbox_topic ON courier_outbox (topic, number);
CREATE INDEX courier_outbox_order ON courier_outbox (ordering_key, number) WHERE ordering_key IS NOT NULL;

-- The message that each idempotency key was first used for. Times are milliseconds since 1970.
CREATE TABLE courier_keys (key_hash TEXT PRIMARY KEY, message_id TEXT NOT NULL, used_at BIGINT NOT NULL);
CREATE INDEX courier_keys_age ON courier_keys (used_at);

-- One row for each message and receiver. The columns are explained at `Delivery` in src/deliveries.rs.
CREATE TABLE courier_deliveries (
    number {auto_number},
    message_id TEXT NOT NULL,
    receiver TEXT NOT NULL,
    state TEXT NOT NULL DEFAULT 'waiting',
    attempts BIGINT NOT NULL DEFAULT 0,
    earlier_attempts BIGINT NOT NULL DEFAULT 0,
    time BIGINT NOT NULL DEFAULT 0,
    log TEXT NOT NULL DEFAULT '',
    topic TEXT NOT NULL,
    idempotency_key TEXT NOT NULL,
    ordering_key TEXT,
    body TEXT NOT NULL,
    UNIQUE (message_id, receiver)
);
CREATE INDEX courier_deliveries_open ON courier_deliveries (state, number, receiver) WHERE state <> 'delivered';
CREATE INDEX courier_deliveries_age ON courier_deliveries (time) WHERE state <> 'waiting';
CREATE INDEX courier_deliveries_order ON courier_deliveries (receiver, ordering_key, number)
    WHERE state = 'waiting' AND ordering_key IS NOT NULL;

-- The health check updates this row to find out whether the store can be written.
CREATE TABLE courier_heartbeat (beats BIGINT NOT NULL);
INSERT INTO courier_heartbeat VALUES (0);
