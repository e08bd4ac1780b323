-- The fields of `Picture` in src/picture.rs, and three more.
CREATE TABLE pictures (
    number INTEGER PRIMARY KEY AUTOINCREMENT,
    revision INTEGER NOT NULL DEFAULT 0,
    hash TEXT NOT NULL UNIQUE,
    names TEXT NOT NULL,
    bytes INTEGER NOT NULL,
    width INTEGER NOT NULL DEFAULT 0,
    height INTEGER NOT NULL DEFAULT 0,
    colour TEXT NOT NULL DEFAULT '',
    files TEXT NOT NULL DEFAULT '[]',
    step TEXT NOT NULL DEFAULT 'Quick',
    crashes INTEGER NOT NULL DEFAULT 0,
    error TEXT NOT NULL DEFAULT '',
    -- The settings that the files are made with, and where they are stored.
    plan TEXT NOT NULL,
    output TEXT NOT NULL,
    -- Orders the rows by their last change, for the live page. A clock could jump backwards.
    changed INTEGER NOT NULL
);
CREATE INDEX pictures_changed ON pictures (changed);
CREATE INDEX pictures_step ON pictures (step);
