package health

import "fmt"

func (j *judge) deadLetters(d *DeadLetters) {
	c := Condition{Code: DeadLettersParked, Object: d.Object, Amount: d.Failed}
	switch {
	case !d.Parks() || d.Failed+d.Unread <= j.MaxDeadLetters:
		return
	case d.Object.Kind == Group:
		c.Message = fmt.Sprintf("share group %q has %s, rejected or over the delivery limit", d.Object.Name, letters(d.Failed))
	case d.Failed > j.MaxDeadLetters:
		c.Message = fmt.Sprintf("%q holds %s", d.Object.Name, letters(d.Failed))
		if l := d.Latest; l.Source != "" {
			c.Redacted = c.Message + "; the latest " + l.Reason
			c.Message = fmt.Sprintf("%s in %q", c.Redacted, l.Source)
			c.Evidence = []Fact{{Name: "latest", Value: j.ago(l.At), Topic: l.Source}}
		}
	default:
		c.Message = fmt.Sprintf("%q may hold dead letters among %d messages that were not read; "+
			"clients write to it too, so give its sources a target of their own", d.Object.Name, d.Unread)
	}
	for _, source := range d.Sources[:min(len(d.Sources), maxNamed)] {
		c.Evidence = append(c.Evidence, Fact{Name: "source", Value: source, Topic: source})
	}
	if more := len(d.Sources) - maxNamed; more > 0 {
		c.Evidence = append(c.Evidence, Fact{Name: "other sources", Value: fmt.Sprint(more)})
	}
	j.condition(&c)
}

func letters(n int64) string {
	if n == 1 {
		return "1 dead letter"
	}
	return fmt.Sprintf("%d dead letters", n)
}
