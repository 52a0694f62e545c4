package function

// Difference describes, as a clause for users, a result that is not PostgreSQL's. docs/reference/sql-postgres-semantics.md lists them.
type Difference string

// The differences that the semantics postgres removes. Each clause describes the semantics standard.
const (
	NullComparison Difference = "a comparison with NULL is false instead of NULL"
	NullOrder      Difference = "DESC sorts NULL last"
	NullGroups     Difference = "GROUP BY leaves out the rows in which one of its values is NULL"
	EmptyGroups    Difference = "a group stays when it has lost its last row"
	NoFirstRow     Difference = "an aggregate without GROUP BY has no row until it has read one"
	PaddedKeys     Difference = "after an outer join, a column of ON can have the other side's value instead of NULL"
	LikeEscape     Difference = "a backslash in the pattern of LIKE is no escape"
	PaddedText     Difference = "the spaces that pad a char(n) count"
	Exponents      Difference = "a literal with an exponent is a DOUBLE"
	LetterCase     Difference = "letters outside ASCII change their case, unlike with the collation C"
	CompactJSON    Difference = "->> gives an object or array without its spaces"
	ClockInTable   Difference = "a row is not computed again when time passes"

	nanComparison     Difference = "NaN equals nothing"
	nullConcatenation Difference = "|| skips NULL"
	emptySums         Difference = "SUM and AVG of no values are 0, and have other types"
	quotientDigits    Difference = "a DECIMAL quotient has other digits"
	infiniteQuotient  Difference = "a DOUBLE can be divided by zero"
	roundedNumbers    Difference = "ROUND, TRUNC, CEIL and FLOOR have other types, and halves round up"
	castNumbers       Difference = "a CAST of a number drops or keeps other digits"
	castText          Difference = "a CAST reads or writes another text"
	textPositions     Difference = "lengths and positions in a text count differently"
	trimmedControls   Difference = "TRIM also removes tabs and line breaks"
	emptySearch       Difference = "REPLACE finds an empty text everywhere"
)

// The differences that remain with the semantics postgres.
const (
	LocaleOrder   Difference = "text is ordered by its bytes, and not by the database's collation"
	LocaleCase    Difference = "the database's collation has its own rules for upper and lower case"
	EnumOrder     Difference = "the labels of an enum are ordered as text"
	OpaqueValues  Difference = "a column has another type here than in PostgreSQL, and is compared and computed as that type"
	RealPrecision Difference = "a real is computed with double precision"
	SignOfZero    Difference = "a DOUBLE of -0 becomes 0 in a key or an aggregate, which shows in its text"
	MixedPadding  Difference = "a char(n) keeps its padding beside a text of another type or length"
	Microseconds  Difference = "times have lost their digits below a millisecond, which can decide a comparison"
	TimeText      Difference = "the text of a time can have another form or zone"
	NumericScale  Difference = "a number has all the digits of its DECIMAL type, which shows in its text and in the last digits of a quotient"
	TextLimit     Difference = "a CAST to VARCHAR(n) does not shorten a text"
	ScalarElement Difference = "element 0 of a jsonb value that is no array or object is NULL, and not that value"
	NestedValues  Difference = "arrays are indexed, ordered and converted by other rules"
)

// UnknownInPostgres returns the difference of a function that has not been made equal to PostgreSQL's.
func UnknownInPostgres(name string) Difference {
	return Difference(name + " is not known to give PostgreSQL's result")
}
