package subject

import (
	"fmt"
	"slices"
)

func (c *Delete) apply(e *edit, name Name) (Result, error) {
	s := e.Subject(name)
	chosen, err := c.choose(s)
	if err == nil {
		err = e.CheckWritable(name)
	}
	if err != nil {
		return Result{}, err
	}
	var numbers []int32
	for _, v := range chosen {
		numbers = append(numbers, v.Number)
		if c.Permanent {
			e.removeUse(e.SchemaOf(name, v), VersionName{name, v.Number})
		}
	}
	var rest []Version
	for _, v := range s.Versions {
		_, isChosen := slices.BinarySearch(numbers, v.Number)
		v.Deleted = v.Deleted || isChosen
		if !isChosen || !c.Permanent {
			rest = append(rest, v)
		}
	}
	s.Versions = rest
	if c.Version == AllVersions {
		s.Config, s.Mode = "", ""
	}
	if ids := getEntry(&e.associated, name); len(ids) > 0 && !c.Permanent && !s.Live() {
		return Result{}, fmt.Errorf("%w: resource '%s' uses '%s'; delete the association first", ErrAssociated, ids[0], name)
	}
	e.putSubject(s)
	// Check the references after the deletion, so that versions that reference each other can
	// be deleted together.
	for _, number := range numbers {
		if err := e.checkUnreferenced(VersionName{name, number}, c.Permanent); err != nil {
			return Result{}, err
		}
	}
	return Result{Versions: numbers}, nil
}

// choose returns the versions to delete, in order.
func (c *Delete) choose(s Subject) ([]Version, error) {
	if c.Version != AllVersions {
		v, err := s.Version(c.Version, c.Permanent || c.Version != Latest)
		switch {
		case err != nil:
			return nil, err
		case c.Permanent && !v.Deleted:
			return nil, fmt.Errorf("%w: %s", ErrVersionLive, VersionName{s.Name, v.Number})
		case !c.Permanent && v.Deleted:
			return nil, fmt.Errorf("%w: %s; a permanent delete removes it", ErrVersionDeleted, VersionName{s.Name, v.Number})
		}
		return []Version{v}, nil
	}
	switch {
	case len(s.Versions) == 0:
		return nil, fmt.Errorf("%w: '%s'", ErrUnknownSubject, s.Name)
	case c.Permanent && s.Live():
		return nil, fmt.Errorf("%w: '%s'", ErrSubjectLive, s.Name)
	case !c.Permanent && !s.Live():
		return nil, fmt.Errorf("%w: '%s'; a permanent delete removes it", ErrSubjectDeleted, s.Name)
	}
	return slices.DeleteFunc(slices.Clone(s.Versions), func(v Version) bool { return v.Deleted != c.Permanent }), nil
}

// checkUnreferenced refuses a delete that would break another schema. A soft-deleted schema
// prevents only a permanent delete: its id must still resolve, and so must its references.
func (e *edit) checkUnreferenced(v VersionName, permanent bool) error {
	for _, id := range e.Referrers(v) {
		for _, use := range e.Schema(id).Uses {
			if permanent || e.Live(use) {
				return fmt.Errorf("%w: %s references %s; delete it first", ErrReferenced, use, v)
			}
		}
	}
	return nil
}
