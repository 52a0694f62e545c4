-- Seeded transactions on the tables of linked.sql. Keys are few, so they are used again.
CREATE PROCEDURE play(seed float8, rounds int, cascades bool) LANGUAGE plpgsql AS $$
DECLARE
  x float8; n int; c int; p int; k int; above int;
BEGIN
  PERFORM setseed(seed);
  FOR round IN 1..rounds LOOP
    x := random(); n := 1 + floor(random() * 60);
    SELECT id INTO c FROM (SELECT id FROM customer ORDER BY id) sorted ORDER BY random() LIMIT 1;
    SELECT id INTO p FROM (SELECT id FROM purchase ORDER BY id) sorted ORDER BY random() LIMIT 1;
    SELECT id INTO k FROM (SELECT id FROM category ORDER BY id) sorted ORDER BY random() LIMIT 1;
    IF x < 0.15 OR c IS NULL THEN
      INSERT INTO customer VALUES (n, 'mail' || floor(random() * 90)) ON CONFLICT DO NOTHING;
    ELSIF x < 0.4 OR p IS NULL THEN
      INSERT INTO purchase VALUES (n, c, round) ON CONFLICT DO NOTHING;
      INSERT INTO line SELECT 3 * n + i, n, round FROM generate_series(0, 2) i ON CONFLICT DO NOTHING;
    ELSIF x < 0.48 THEN
      UPDATE purchase SET customer = c WHERE id = p;
    ELSIF x < 0.58 THEN -- a purchase is deleted, and in half of the cases replaced
      DELETE FROM line WHERE purchase = p AND NOT cascades;
      DELETE FROM purchase WHERE id = p;
      IF n % 2 = 0 THEN
        INSERT INTO purchase VALUES (p, c, round);
        INSERT INTO line VALUES (3 * p, p, round) ON CONFLICT DO NOTHING;
      END IF;
    ELSIF x < 0.65 THEN
      DELETE FROM line WHERE NOT cascades AND purchase IN (SELECT id FROM purchase WHERE customer = c);
      DELETE FROM purchase WHERE NOT cascades AND customer = c;
      DELETE FROM customer WHERE id = c;
    ELSIF x < 0.69 THEN
      UPDATE customer SET id = n WHERE id = c AND cascades AND NOT EXISTS (SELECT FROM customer WHERE id = n);
    ELSIF x < 0.92 THEN
      INSERT INTO category VALUES (n, k) ON CONFLICT DO NOTHING;
    ELSIF x < 0.98 THEN -- a category is deleted after its children have moved up
      SELECT up INTO above FROM category WHERE id = k;
      UPDATE category SET up = above WHERE up = k;
      DELETE FROM category WHERE id = k;
    ELSE
      DELETE FROM category WHERE id = k AND cascades;
    END IF;
    COMMIT;
  END LOOP;
END $$
