package dynamodb

import (
	"cmp"
	"encoding/json"
	"slices"
)

// noEffect is the type of a parameter that is accepted but has no effect on this server, such as
// ConsistentRead.
type noEffect = json.RawMessage

// The states of tables and indexes.
const (
	active   = "ACTIVE"
	deleting = "DELETING"
)

// schema is what a table is created with.
type schema struct {
	tableRef
	KeySchema                 keySchema
	AttributeDefinitions      []attributeDefinition
	GlobalSecondaryIndexes    []index `json:",omitempty"`
	DeletionProtectionEnabled bool
}

// table is the definition of a table, as it is stored.
type table struct {
	schema
	// TableID is unique per creation, so that a recreated table never sees the old rows.
	TableID          string `json:"TableId"`
	TableStatus      string
	CreationDateTime int64    // s since the Unix epoch
	Settings         settings `json:",omitzero"`
	// TimeToLive names the attribute that holds a row's expiry time; "" if rows do not expire.
	TimeToLive string `json:",omitempty"`
}

type attributeDefinition struct{ AttributeName, AttributeType string }

// keySchema is a partition key, and perhaps a sort key.
type keySchema []struct{ AttributeName, KeyType string }

func (k keySchema) names() (names []string) {
	for _, part := range k {
		names = append(names, part.AttributeName)
	}
	return names
}

// index is a global secondary index. Its entries are not written to the log: each node builds
// the index in memory when the rows are first queried.
type index struct {
	IndexName  string
	KeySchema  keySchema
	Projection struct {
		ProjectionType   string
		NonKeyAttributes []string `json:",omitempty"`
	}
	IndexStatus string
	indexCapacity
}

// indexCapacity is stored and reported, and has no effect.
type indexCapacity struct {
	ProvisionedThroughput capacity
	OnDemandThroughput    *onDemand       `json:",omitempty"`
	WarmThroughput        *warmThroughput `json:",omitempty"`
}

// indexUpdate is one change of an index; only one of its members is set.
type indexUpdate struct {
	Create *index
	Delete *struct{ IndexName string }
	Update *struct {
		IndexName string
		indexCapacity
	}
}

// updateIndex creates, changes or deletes an index.
func (s *schema) updateIndex(u indexUpdate) error {
	var name string
	switch {
	case u.Create != nil:
		return s.addIndex(*u.Create)
	case u.Delete != nil:
		name = u.Delete.IndexName
	case u.Update != nil:
		name = u.Update.IndexName
	}
	i := slices.IndexFunc(s.GlobalSecondaryIndexes, func(x index) bool { return x.IndexName == name })
	if i < 0 {
		return errNotFound.Say("Requested resource not found: Index %.255s not found", name)
	}
	if u.Delete == nil {
		c := &s.GlobalSecondaryIndexes[i].indexCapacity
		c.ProvisionedThroughput = cmp.Or(u.Update.ProvisionedThroughput, c.ProvisionedThroughput)
		c.OnDemandThroughput = cmp.Or(u.Update.OnDemandThroughput, c.OnDemandThroughput)
		c.WarmThroughput = cmp.Or(u.Update.WarmThroughput, c.WarmThroughput)
		return nil
	}
	s.GlobalSecondaryIndexes = slices.Delete(s.GlobalSecondaryIndexes, i, i+1)
	return nil
}

// dropUnusedAttributes removes the definitions of attributes that are part of no key.
func (s *schema) dropUnusedAttributes() {
	used := s.KeySchema.names()
	for _, x := range s.GlobalSecondaryIndexes {
		used = append(used, x.KeySchema.names()...)
	}
	s.AttributeDefinitions = slices.DeleteFunc(s.AttributeDefinitions, func(d attributeDefinition) bool {
		return !slices.Contains(used, d.AttributeName)
	})
}

// project returns the attributes of a row that the index projects.
func (x *index) project(r row, keys []string) row {
	if t := x.Projection.ProjectionType; t != "KEYS_ONLY" && t != "INCLUDE" {
		return r
	}
	return r.only(slices.Concat(keys, x.Projection.NonKeyAttributes))
}

// index returns the named index; "" means the table itself.
func (s *schema) index(name string) (*index, error) {
	if name == "" {
		return &index{KeySchema: s.KeySchema}, nil
	}
	for i := range s.GlobalSecondaryIndexes {
		if x := &s.GlobalSecondaryIndexes[i]; x.IndexName == name {
			return x, nil
		}
	}
	return nil, errValidation.Say("The table does not have the specified index: %.255s", name)
}

// addIndex checks an index and adds it.
func (s *schema) addIndex(x index) error {
	switch _, err := s.index(x.IndexName); {
	case !validName.MatchString(x.IndexName):
		return errValidation.Say("IndexName must match %s.", validName)
	case err == nil:
		return errInUse.Say("Attempting to create an index which already exists: %s", x.IndexName)
	case len(s.GlobalSecondaryIndexes) == maxIndexes:
		return errLimit.Say("A table has at most %d indexes.", maxIndexes)
	}
	x.IndexStatus = active
	s.GlobalSecondaryIndexes = append(s.GlobalSecondaryIndexes, x)
	return s.checkKey(x.KeySchema)
}

// typeOf returns the type that an attribute is defined with, "" if it is not.
func (s *schema) typeOf(name string) string {
	for _, d := range s.AttributeDefinitions {
		if d.AttributeName == name {
			return d.AttributeType
		}
	}
	return ""
}

func (s *schema) checkKey(k keySchema) error {
	if len(k) == 0 || len(k) > 2 || k[0].KeyType != "HASH" ||
		len(k) == 2 && (k[1].KeyType != "RANGE" || k[1].AttributeName == k[0].AttributeName) {
		return errValidation.Say("A KeySchema has one HASH key, which may be followed by one RANGE key.")
	}
	for _, part := range k {
		if !slices.Contains(scalars, s.typeOf(part.AttributeName)) {
			return errValidation.Say("The key attribute %.255s must be in AttributeDefinitions, with type S, N or B.", part.AttributeName)
		}
	}
	return nil
}

// hasKey reports whether a row has the attributes of a key, with their types.
func (s *schema) hasKey(r row, k keySchema) bool {
	for _, part := range k {
		if r[part.AttributeName].kind() != s.typeOf(part.AttributeName) {
			return false
		}
	}
	return true
}

// nameOf validates a primary key, and returns the name of the broker item that stores the row
// with that key.
func (s *schema) nameOf(key row) (string, error) {
	if len(key) != len(s.KeySchema) || !s.hasKey(key, s.KeySchema) {
		return "", errValidation.Say("The provided key element does not match the schema")
	}
	if err := key.normalize(0); err != nil {
		return "", err
	}
	name, err := encode(key, maxKey)
	return string(name), err
}
