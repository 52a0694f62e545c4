package dynamodb

import (
	"cmp"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// table returns the definition of the request's table, to read or write its rows.
func (r *request) table() (*table, error) {
	t, err := load[*table](r, definitions, r.name)
	if err == nil && (t == nil || t.TableStatus != active) {
		err = r.noTable()
	}
	return t, err
}

func (r *request) noTable() error {
	return errNotFound.Say("Requested resource not found: Table: %s not found", r.name)
}

type description struct {
	table
	settingsOutput
	TableArn                  string
	ItemCount, TableSizeBytes int
}

func (r *request) describe(t *table) (description, error) {
	d := description{
		table:          *t,
		settingsOutput: t.Settings.describe(),
		TableArn:       "arn:aws:dynamodb:" + r.Region + ":" + r.Account + ":table/" + r.name,
	}
	d.Settings, d.TimeToLive = settings{}, "" // omit both: DynamoDB's response has no such members
	for i := range d.GlobalSecondaryIndexes {
		x := &d.GlobalSecondaryIndexes[i]
		x.WarmThroughput = new(x.WarmThroughput.described())
	}
	err := r.fresh(t.rows())
	if err == nil {
		d.ItemCount, d.TableSizeBytes, err = r.Broker.Items.TableSize(r.Caller.Tenant, t.rows())
	}
	return d, err
}

type describeTableOutput struct{ Table description }

func (r *request) describeTable(*tableRef) (*describeTableOutput, error) {
	t, err := load[*table](r, definitions, r.name)
	if t == nil || err != nil {
		return nil, cmp.Or(err, r.noTable())
	}
	d, err := r.describe(t)
	return &describeTableOutput{d}, err
}

type changeOutput struct{ TableDescription description }

// define applies the given function to the table's definition, stores the result and returns
// its description.
func (r *request) define(change func(*table) (*table, error)) (*changeOutput, error) {
	t, err := modify(r, definitions, r.name, change)
	if err != nil {
		return nil, err
	}
	d, err := r.describe(t)
	return &changeOutput{d}, err
}

type createTableInput struct {
	schema
	settingsInput
	Tags []tag
}

func (r *request) createTable(in *createTableInput) (*changeOutput, error) {
	t := &table{schema: in.schema, TableID: r.RequestID, TableStatus: active, CreationDateTime: r.Clock.Now().Unix()}
	if err := cmp.Or(t.checkKey(t.KeySchema), t.Settings.set(r.Call, &in.settingsInput), t.Settings.tag(in.Tags)); err != nil {
		return nil, err
	}
	t.GlobalSecondaryIndexes = nil
	for _, x := range in.GlobalSecondaryIndexes {
		if err := t.addIndex(x); err != nil {
			return nil, err
		}
	}
	return r.define(func(old *table) (*table, error) {
		if old != nil {
			return nil, errInUse.Say("Table already exists: %s", r.name)
		}
		return t, nil
	})
}

type updateTableInput struct {
	tableRef
	AttributeDefinitions        []attributeDefinition
	GlobalSecondaryIndexUpdates []indexUpdate
	DeletionProtectionEnabled   *bool
	settingsInput
}

func (r *request) updateTable(in *updateTableInput) (*changeOutput, error) {
	if len(in.AttributeDefinitions) > 2*(maxIndexes+1) {
		return nil, errValidation.Say("There are more AttributeDefinitions than a table can have keys.")
	}
	return r.define(func(t *table) (*table, error) {
		if t == nil {
			return nil, r.noTable()
		}
		for _, d := range in.AttributeDefinitions {
			if t.typeOf(d.AttributeName) == "" {
				t.AttributeDefinitions = append(t.AttributeDefinitions, d)
			}
		}
		for _, u := range in.GlobalSecondaryIndexUpdates {
			if err := t.updateIndex(u); err != nil {
				return nil, err
			}
		}
		t.dropUnusedAttributes()
		if in.DeletionProtectionEnabled != nil {
			t.DeletionProtectionEnabled = *in.DeletionProtectionEnabled
		}
		return t, t.Settings.set(r.Call, &in.settingsInput)
	})
}

// deleteTable marks the table DELETING, deletes its rows, and then deletes its definition. If
// it is interrupted, the table stays DELETING, and the client's retry finishes the deletion.
func (r *request) deleteTable(*tableRef) (*changeOutput, error) {
	out, err := r.define(func(t *table) (*table, error) {
		switch {
		case t == nil:
			return nil, r.noTable()
		case t.DeletionProtectionEnabled:
			return nil, errValidation.Say("The table is protected against deletion. Disable deletion protection first.")
		}
		t.TableStatus = deleting
		return t, nil
	})
	if err != nil {
		return nil, err
	}
	if err := r.empty(out.TableDescription.rows()); err != nil {
		return nil, err
	}
	_, err = modify(r, definitions, r.name, func(t *table) (*table, error) {
		if t != nil && t.TableID == out.TableDescription.TableID {
			t = nil
		}
		return t, nil
	})
	return out, err
}

type listTablesInput struct {
	ExclusiveStartTableName string
	Limit                   uint
}

type listTablesOutput struct {
	TableNames             []string
	LastEvaluatedTableName string `json:",omitempty"`
}

func (o *Options) listTables(c *aws.Call, in *listTablesInput) (*listTablesOutput, error) {
	if err := c.AuthorizeListing(o.Access); err != nil {
		return nil, err
	}
	r := &request{Call: c, Options: o}
	all, err := r.list(definitions)
	out := &listTablesOutput{TableNames: []string{}}
	for _, s := range all {
		if s.Name <= in.ExclusiveStartTableName || o.Access.Authorize(c.Caller, access.Describe, r.resource(s.Name)) != nil {
			continue
		}
		if n := uint(len(out.TableNames)); n == tablesPerPage || n > 0 && n == in.Limit {
			out.LastEvaluatedTableName = out.TableNames[n-1]
			break
		}
		out.TableNames = append(out.TableNames, s.Name)
	}
	return out, ofBroker(err)
}
