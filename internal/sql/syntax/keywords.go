package syntax

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// reservedWords cannot be names unless they are quoted. The list never grows: a new reserved
// word would break statements that work today.
const reservedWords = "ALL AND AS BETWEEN BY CASE CAST CREATE DESCRIBE DISTINCT DROP ELSE END EXISTS FALSE FROM " +
	"FULL GROUP HAVING IN INNER INSERT INTO IS JOIN LEFT LIKE LIMIT NOT NULL ON OR OUTER RIGHT SELECT " +
	"STREAM TABLE THEN TRUE VALUES WHEN WHERE WINDOW WITH WITHIN"

// otherWords have a meaning in some places, and are names everywhere else.
const otherWords = "ADD ADVANCE ALTER ARRAY ASC ASSERT BEGINNING BIGINT BOOLEAN BYTES CHANGES COLUMN CONNECTOR " +
	"CONNECTORS DATE DAYS DECIMAL DEFINE DELETE DESC DOUBLE EMIT ESCAPE EXPLAIN EXTENDED FILTER FINAL FIRST FLUSH " +
	"FUNCTION FUNCTIONS GRACE HEADER HEADERS HOPPING HOURS IF ILIKE INT INTEGER INTERVAL KEY LAST LIST MAP " +
	"MILLISECONDS MINUTES NULLS ORDER OVER OWNER PARTITION PAUSE PERIOD PLUGINS PRIMARY PRINT PROPERTIES " +
	"QUALIFY QUERIES QUERY REFRESH REPLACE RESUME RETENTION RUN SCHEMA SCRIPT SECONDS SESSION SET SHOW SINK SIZE " +
	"SOURCE STREAMS STRING STRUCT SUBJECT TABLES TERMINATE TIME TIMEOUT TIMESTAMP TO TOPIC TOPICS TUMBLING " +
	"TYPE TYPES UNDEFINE UNION UNSET USING VARCHAR VARIABLES"

// Keywords returns the words of the grammar in alphabetical order, for completion.
func Keywords() []string {
	words := strings.Fields(reservedWords + " " + otherWords)
	slices.Sort(words)
	return words
}

func reserved(word string) bool { return listed(reservedWords, word) }

// listed reports whether word is one of the words in list, which single spaces separate.
func listed(list, word string) bool {
	for w := range strings.SplitSeq(list, " ") {
		if w == word {
			return true
		}
	}
	return false
}

// FormatName returns a name as SQL text: in back quotes, unless it reads the same without.
func FormatName(name string) string {
	plain := name != "" && !isDigit(name[0]) && !reserved(name)
	for i := 0; plain && i < len(name); i++ {
		c := name[i]
		plain = 'A' <= c && c <= 'Z' || c == '_' || isDigit(c)
	}
	if plain {
		return name
	}
	return types.QuoteName(name)
}

// QuoteString returns s as a string literal.
func QuoteString(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
