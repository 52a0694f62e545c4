package regex

import "testing"

// A look-ahead that always holds does not change which names match.
func FuzzCompile(f *testing.F) {
	f.Add(`^(?!amq\.)(?<=a|(?=b)).*`, "b")
	f.Add(`(?i)[](?=[:alpha:]]+\Q(?!\E|(?P<n>b)$`, "A(?!")
	f.Add(".b", "b\x9eb")
	f.Fuzz(func(t *testing.T, text, name string) {
		plain, err := Compile(text)
		if err != nil {
			return
		}
		want := plain.Match(name)
		if e, err := Compile("(?=)(?:" + text + ")"); err == nil {
			m := matcher{text: name, steps: maxSteps}
			if got := m.reaches(e.looks, 0, len(name), anywhere); m.steps > 0 && got != want {
				t.Errorf("got %v with the look-ahead, and %v without", got, want)
			}
		}
	})
}
