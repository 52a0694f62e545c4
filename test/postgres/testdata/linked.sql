CREATE TABLE customer (id int PRIMARY KEY, email text UNIQUE);
CREATE TABLE purchase (id int PRIMARY KEY, customer int NOT NULL REFERENCES customer ACTIONS, total int);
CREATE TABLE line (id int PRIMARY KEY, purchase int NOT NULL REFERENCES purchase ACTIONS, amount int);
CREATE TABLE category (id int PRIMARY KEY, up int REFERENCES category ACTIONS);
CREATE TABLE done (id int PRIMARY KEY);
