CREATE TABLE orders (id int PRIMARY KEY, customer text, amount int, paid bool DEFAULT false);
CREATE INDEX ON orders (customer);
CREATE TABLE outbox (id int PRIMARY KEY, due timestamptz DEFAULT now());
CREATE TABLE customers (id text PRIMARY KEY, total int DEFAULT 0, fence int DEFAULT 0);
