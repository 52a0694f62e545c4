package member

import "fmt"

// A feature level says which commands, pages and peer messages a cluster may use. It is logged
// in the metadata group and never decreases. A data folder that may contain commands or pages
// of feature level n is marked with data format n.
const (
	// Level2 is the level of the release at commit 11a9b49f. Level 1 is that of commit 2fcfbc7.
	Level2 = 2
	// Level3 is the level of everything added since.
	Level3 = 3
	// HighestLevel is the highest level that this program supports.
	HighestLevel = Level3
)

// setLevel raises the feature level, or leaves it as it is.
func (s *State) setLevel(level uint32) error {
	if level < s.snapshot.FeatureLevel() {
		return fmt.Errorf("%w: level %d after %d", ErrInvalid, level, s.snapshot.FeatureLevel())
	}
	s.root(func(next *Snapshot) { next.level = level })
	return nil
}

// setLevelAlone is setLevel for a node that is in no cluster.
func (s *State) setLevelAlone(level uint32) error {
	if s.snapshot.Founded() {
		return ErrFounded
	}
	return s.setLevel(level)
}

// requireLevel2 refuses a command of feature level 2 in a cluster that has not reached it.
func (s *Snapshot) requireLevel2() error {
	if s.FeatureLevel() < Level2 {
		return fmt.Errorf("%w: it needs feature level %d", ErrInvalid, Level2)
	}
	return nil
}
