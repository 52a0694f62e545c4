package dynamodb

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/protocol/aws"
)

// settings are the properties of a table that are stored and reported, and have no effect.
// Tools such as Terraform compare them with what they asked for.
type settings struct {
	BillingMode        string            `json:",omitempty"`
	Capacity           capacity          `json:",omitzero"`
	OnDemandThroughput *onDemand         `json:",omitempty"`
	WarmThroughput     *warmThroughput   `json:",omitempty"`
	TableClass         string            `json:",omitempty"`
	Encryption         *encryption       `json:",omitempty"`
	RecoveryDays       int               `json:",omitempty"` // 0: point-in-time recovery is off
	Tags               map[string]string `json:",omitempty"`
}

// capacity is zero for a table that is billed per request, which is how KCL recognizes one.
type capacity struct{ ReadCapacityUnits, WriteCapacityUnits int64 }

type onDemand struct{ MaxReadRequestUnits, MaxWriteRequestUnits int64 }

type warmThroughput struct {
	ReadUnitsPerSecond, WriteUnitsPerSecond int64
	Status                                  string
}

type encryption struct {
	Status, SSEType string
	KMSMasterKeyArn string `json:",omitempty"`
}

const (
	provisioned   = "PROVISIONED"
	payPerRequest = "PAY_PER_REQUEST"
	enabled       = "ENABLED"
	disabled      = "DISABLED"
)

// settingsInput is what CreateTable and UpdateTable can set.
type settingsInput struct {
	BillingMode, TableClass string
	ProvisionedThroughput   *capacity
	OnDemandThroughput      *onDemand
	WarmThroughput          *warmThroughput
	SSESpecification        *struct {
		Enabled        bool
		SSEType        noEffect
		KMSMasterKeyID string `json:"KMSMasterKeyId"`
	}
	StreamSpecification struct {
		StreamEnabled  bool
		StreamViewType noEffect
	}
}

// set changes the settings that a request names.
func (s *settings) set(c *aws.Call, in *settingsInput) error {
	switch {
	case in.StreamSpecification.StreamEnabled:
		return unsupported("StreamEnabled", "Streams are not supported. %s", subset)
	case !slices.Contains([]string{"", provisioned, payPerRequest}, in.BillingMode):
		return errValidation.Say("BillingMode must be %s or %s.", provisioned, payPerRequest)
	}
	if in.ProvisionedThroughput != nil {
		s.Capacity = *in.ProvisionedThroughput
	}
	s.BillingMode = cmp.Or(in.BillingMode, s.BillingMode)
	if s.BillingMode == payPerRequest {
		s.Capacity = capacity{}
	}
	s.TableClass = cmp.Or(in.TableClass, s.TableClass)
	s.OnDemandThroughput = cmp.Or(in.OnDemandThroughput, s.OnDemandThroughput)
	s.WarmThroughput = cmp.Or(in.WarmThroughput, s.WarmThroughput)
	if e := in.SSESpecification; e != nil {
		s.Encryption = nil
		if e.Enabled {
			s.Encryption = &encryption{Status: enabled, SSEType: "KMS", KMSMasterKeyArn: e.KMSMasterKeyID}
			return c.Tolerate("dynamodb", aws.NoEncryption, unsupported("encryption", "SSESpecification is not supported."))
		}
	}
	return nil
}

// settingsOutput is how DescribeTable reports the settings.
type settingsOutput struct {
	BillingModeSummary    struct{ BillingMode string }
	TableClassSummary     struct{ TableClass string } `json:",omitzero"`
	ProvisionedThroughput capacity
	OnDemandThroughput    *onDemand `json:",omitempty"`
	WarmThroughput        warmThroughput
	SSEDescription        *encryption `json:",omitempty"`
}

func (s *settings) describe() settingsOutput {
	out := settingsOutput{ProvisionedThroughput: s.Capacity, OnDemandThroughput: s.OnDemandThroughput, SSEDescription: s.Encryption}
	out.BillingModeSummary.BillingMode = provisioned
	if s.Capacity == (capacity{}) {
		out.BillingModeSummary.BillingMode = payPerRequest
	}
	out.TableClassSummary.TableClass = s.TableClass
	out.WarmThroughput = s.WarmThroughput.described()
	return out
}

// described returns w as DescribeTable reports it; w may be nil. The status is always ACTIVE,
// because Terraform waits for that.
func (w *warmThroughput) described() (out warmThroughput) {
	if w != nil {
		out = *w
	}
	out.Status = active
	return out
}

// changeSettings applies the given function to the table's settings and stores the result.
func (r *request) changeSettings(change func(*settings) error) (*table, error) {
	return modify(r, definitions, r.name, func(t *table) (*table, error) {
		if t == nil {
			return nil, r.noTable()
		}
		return t, change(&t.Settings)
	})
}

type backupsOutput struct {
	ContinuousBackupsDescription struct {
		ContinuousBackupsStatus        string
		PointInTimeRecoveryDescription struct {
			PointInTimeRecoveryStatus string
			RecoveryPeriodInDays      int `json:",omitempty"`
		}
	}
}

func backupsOf(t *table, err error) (*backupsOutput, error) {
	if err != nil {
		return nil, err
	}
	out := new(backupsOutput)
	out.ContinuousBackupsDescription.ContinuousBackupsStatus = enabled
	d := &out.ContinuousBackupsDescription.PointInTimeRecoveryDescription
	d.PointInTimeRecoveryStatus = disabled
	if t.Settings.RecoveryDays > 0 {
		d.PointInTimeRecoveryStatus, d.RecoveryPeriodInDays = enabled, t.Settings.RecoveryDays
	}
	return out, nil
}

func (r *request) describeContinuousBackups(*tableRef) (*backupsOutput, error) {
	return backupsOf(r.table())
}

type updateBackupsInput struct {
	tableRef
	PointInTimeRecoverySpecification struct {
		PointInTimeRecoveryEnabled bool
		RecoveryPeriodInDays       int
	}
}

func (r *request) updateContinuousBackups(in *updateBackupsInput) (*backupsOutput, error) {
	spec := in.PointInTimeRecoverySpecification
	if spec.RecoveryPeriodInDays < 0 || spec.RecoveryPeriodInDays > maxRecoveryDays {
		return nil, errValidation.Say("RecoveryPeriodInDays must be between 1 and %d.", maxRecoveryDays)
	}
	if spec.PointInTimeRecoveryEnabled {
		const problem = "point-in-time recovery has no effect; use the cluster's backup"
		err := r.Tolerate("dynamodb", problem, unsupported("point-in-time recovery", "PointInTimeRecoverySpecification is not supported."))
		if err != nil {
			return nil, err
		}
	}
	return backupsOf(r.changeSettings(func(s *settings) error {
		s.RecoveryDays = 0
		if spec.PointInTimeRecoveryEnabled {
			s.RecoveryDays = cmp.Or(spec.RecoveryPeriodInDays, maxRecoveryDays)
		}
		return nil
	}))
}

// resourceRef is how the requests about tags name their table.
type resourceRef struct{ ResourceArn string }

// table returns the name in the ARN, "" unless that is a table of the caller's account.
func (in *resourceRef) table(c *aws.Call) string {
	_, name, _ := strings.Cut(in.ResourceArn, ":"+c.Account+":table/")
	return name
}

type tag struct{ Key, Value string }

// tag adds tags, replacing those with the same keys.
func (s *settings) tag(tags []tag) error {
	if s.Tags == nil {
		s.Tags = map[string]string{}
	}
	for _, t := range tags {
		if t.Key == "" || utf8.RuneCountInString(t.Key) > maxTagKey || utf8.RuneCountInString(t.Value) > maxTagValue {
			return errValidation.Say("A tag has a key of 1 to %d characters, and a value of at most %d.", maxTagKey, maxTagValue)
		}
		s.Tags[t.Key] = t.Value
	}
	if len(s.Tags) > maxTags {
		return errValidation.Say("A table has at most %d tags.", maxTags)
	}
	return nil
}

type tagInput struct {
	resourceRef
	Tags []tag
}

func (r *request) tagResource(in *tagInput) (*struct{}, error) {
	_, err := r.changeSettings(func(s *settings) error { return s.tag(in.Tags) })
	return &struct{}{}, err
}

type untagInput struct {
	resourceRef
	TagKeys []string
}

func (r *request) untagResource(in *untagInput) (*struct{}, error) {
	_, err := r.changeSettings(func(s *settings) error {
		for _, key := range in.TagKeys {
			delete(s.Tags, key)
		}
		return nil
	})
	return &struct{}{}, err
}

type listTagsInput struct {
	resourceRef
	NextToken noEffect // all tags fit on one page
}

type listTagsOutput struct{ Tags []tag }

func (r *request) listTagsOfResource(*listTagsInput) (*listTagsOutput, error) {
	t, err := r.table()
	if err != nil {
		return nil, err
	}
	out := &listTagsOutput{Tags: []tag{}}
	for _, key := range slices.Sorted(maps.Keys(t.Settings.Tags)) {
		out.Tags = append(out.Tags, tag{key, t.Settings.Tags[key]})
	}
	return out, nil
}
