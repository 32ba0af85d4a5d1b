-- For PostgreSQL. Open 2 sessions with psql, and run the statements in this
-- order. If a statement waits for a lock, fails or gives another answer, the
-- database has prevented the anomaly.

-- Session A: set-up
DROP TABLE IF EXISTS harness_65dfcd93ae;
CREATE TABLE harness_65dfcd93ae (k BIGINT PRIMARY KEY, v TEXT NOT NULL);

-- Session A: T1
BEGIN ISOLATION LEVEL SERIALIZABLE;
SELECT v FROM harness_65dfcd93ae WHERE k = 3;  -- saw: no row

-- Session B: T2
BEGIN ISOLATION LEVEL SERIALIZABLE;
SELECT v FROM harness_65dfcd93ae WHERE k = 4;  -- saw: no row

-- Session A: T1
INSERT INTO harness_65dfcd93ae (k, v) VALUES (4, '7') ON CONFLICT (k) DO UPDATE SET v = harness_65dfcd93ae.v || ',' || '7';
COMMIT;

-- Session B: T2
INSERT INTO harness_65dfcd93ae (k, v) VALUES (3, '9') ON CONFLICT (k) DO UPDATE SET v = harness_65dfcd93ae.v || ',' || '9';
COMMIT;

-- Session A: clean-up
DROP TABLE IF EXISTS harness_65dfcd93ae;

-- If all statements succeed with these answers, this is what is wrong:
-- Write skew (G2-item): Transactions missed each other's writes, so none can
-- be the first.
-- T1 comes before T2, because T1 read key 3 and missed T2's write.
-- T2 comes before T1, because T2 read key 4 and missed T1's write.
-- No order of the transactions satisfies all of this.
-- This was during F2 partition n1 n2 | n3 n4 n5 (leader was n2).
