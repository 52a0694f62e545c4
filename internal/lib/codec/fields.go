package codec

import "math"

// Fields either writes or reads the fields of a message, so that one function describes both
// directions and they cannot disagree. Writing never modifies a field. It is for messages between
// nodes; logged formats have append and read functions of their own.
type Fields struct {
	out []byte
	in  *Reader // nil while writing
}

// AppendFields appends the fields that describe names.
func AppendFields(dst []byte, describe func(*Fields)) []byte {
	f := Fields{out: dst}
	describe(&f)
	return f.out
}

// Fields reads the fields that describe names.
func (r *Reader) Fields(describe func(*Fields)) { describe(&Fields{in: r}) }

// Reading reports whether the fields are being read.
func (f *Fields) Reading() bool { return f.in != nil }

// Require makes the reading fail unless ok is true.
func (f *Fields) Require(ok bool, what string) {
	if f.in != nil && !ok {
		f.in.Fail("invalid %s", what)
	}
}

// Int is a signed integer, as by AppendVarint.
func Int[T ~int16 | ~int32 | ~int64 | ~int](f *Fields, v *T) {
	if f.in == nil {
		f.out = AppendVarint(f.out, *v)
		return
	}
	n := f.in.Varint(math.MinInt64, math.MaxInt64)
	*v = T(n)
	f.Require(int64(*v) == n, "signed integer")
}

// Uint is an unsigned integer, as by AppendUvarint.
func Uint[T ~uint8 | ~uint16 | ~uint32 | ~uint64](f *Fields, v *T) {
	if f.in == nil {
		f.out = AppendUvarint(f.out, *v)
		return
	}
	*v = T(f.in.Uvarint(uint64(^T(0))))
}

// Bool is one byte, 0 or 1.
func (f *Fields) Bool(v *bool) {
	if f.in == nil {
		f.out = AppendBool(f.out, *v)
		return
	}
	*v = f.in.Bool()
}

// Bytes is a length and that many bytes. What is read aliases the input.
func (f *Fields) Bytes(v *[]byte) {
	if f.in == nil {
		f.out = AppendBytes(f.out, *v)
		return
	}
	*v = f.in.Bytes(math.MaxInt32)
}

// String is like Bytes. What is read is a copy.
func (f *Fields) String(v *string) {
	if f.in == nil {
		f.out = AppendBytes(f.out, *v)
		return
	}
	*v = f.in.String(math.MaxInt32)
}

// List is a count of at most max, and that many elements of at least one byte each. Reading
// allocates only for the elements that the input really has.
func List[T any](f *Fields, list *[]T, max int, element func(*Fields, *T)) {
	if f.in == nil {
		f.out = AppendUvarint(f.out, uint(len(*list)))
		for i := range *list {
			element(f, &(*list)[i])
		}
		return
	}
	*list = nil
	for n := f.in.Count(max, 1); len(*list) < n && f.in.Err() == nil; {
		var zero T
		*list = append(*list, zero)
		element(f, &(*list)[len(*list)-1])
	}
}

// Optional is a Bool that says whether the pointer is set, and then its value.
func Optional[T any](f *Fields, v **T, value func(*Fields, *T)) {
	set := *v != nil
	f.Bool(&set)
	if f.in != nil {
		*v = nil
		if set {
			*v = new(T)
		}
	}
	if set {
		value(f, *v)
	}
}

// Trailing reports whether optional fields at the very end are there: present when writing, and whether any bytes
// are left when reading. A form can gain such fields, and still be read by older programs as long as they are absent.
func (f *Fields) Trailing(present bool) bool {
	if f.in == nil {
		return present
	}
	return f.in.Len() > 0
}

// Value is a field that has its own append and read functions.
func Value[T any](f *Fields, v *T, appendTo func([]byte, T) []byte, read func(*Reader) T) {
	if f.in == nil {
		f.out = appendTo(f.out, *v)
		return
	}
	*v = read(f.in)
}
