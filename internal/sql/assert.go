package sql

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// await calls objection until that returns "", and fails with its last text after the timeout.
func (x *execution) await(ctx context.Context, timeout *time.Duration, objection func() string) error {
	if timeout == nil {
		timeout = new(assertTimeout)
	}
	clock := x.engine.opts.Clock
	for began := clock.Mono(); ; {
		text, left := objection(), *timeout-(clock.Mono()-began)
		switch {
		case text == "":
			return nil
		case left <= 0:
			return errorf(Invalid, x.statement.Tree, "the assertion does not hold: %s", text)
		}
		if err := x.engine.sleep(ctx, min(left, assertInterval)); err != nil {
			return err
		}
	}
}

func (x *execution) assertTopic(ctx context.Context, tree *syntax.AssertTopic) (Answer, error) {
	if err := x.authorizeDescribe(tree.Topic); err != nil {
		return nil, err
	}
	var want Topic
	for _, p := range tree.With {
		n, err := strconv.Atoi(p.Value.Text)
		switch {
		case tree.NotExists || p.Name != "PARTITIONS" && p.Name != "REPLICAS":
			x.warn("%s was not checked: ASSERT TOPIC checks only the PARTITIONS and REPLICAS of a topic that exists.", p.Name)
		case err != nil || n < 1:
			return nil, errorf(Invalid, p, "%s must be a whole number above 0", p.Name)
		case p.Name == "PARTITIONS":
			want.Partitions = n
		default:
			want.Replicas = n
		}
	}
	err := x.await(ctx, tree.Timeout, func() string {
		t, name := x.engine.broker.Metadata.TopicOf(x.tenant, tree.Topic), "the topic "+syntax.QuoteString(tree.Topic)
		if t == nil || tree.NotExists {
			return objectToExistence(name, t != nil, tree.NotExists)
		}
		is := describeTopic(t)
		if want.Partitions != 0 && is.Partitions != want.Partitions || want.Replicas != 0 && is.Replicas != want.Replicas {
			return fmt.Sprintf("%s has PARTITIONS=%d and REPLICAS=%d", name, is.Partitions, is.Replicas)
		}
		return ""
	})
	return &Assertion{Topic: tree.Topic, Exists: !tree.NotExists}, err
}

func (x *execution) assertSchema(ctx context.Context, tree *syntax.AssertSchema) (Answer, error) {
	what := "a schema"
	if tree.ID != nil {
		what += fmt.Sprint(" with the id ", *tree.ID)
	}
	if tree.Subject != "" {
		what += " under the subject " + syntax.QuoteString(tree.Subject)
	}
	err := x.await(ctx, tree.Timeout, func() string { return objectToExistence(what, x.hasSchema(tree), tree.NotExists) })
	return &Assertion{Subject: tree.Subject, ID: tree.ID, Exists: !tree.NotExists}, err
}

func (x *execution) hasSchema(tree *syntax.AssertSchema) bool {
	r := x.registry()
	name := r.Resolve(subject.ParseName(tree.Subject, ""))
	if tree.ID == nil {
		_, err := r.Versions(name, false)
		return err == nil
	}
	if *tree.ID < 0 || *tree.ID > math.MaxInt32 {
		return false
	}
	view := r.Local()
	s := view.Schema(subject.SchemaID{Context: name.Context, ID: int32(*tree.ID)})
	return s != nil && (tree.Subject == "" || view.InSubject(s, name))
}

func objectToExistence(what string, exists, mustNotExist bool) string {
	switch {
	case exists && mustNotExist:
		return what + " exists"
	case !exists && !mustNotExist:
		return what + " does not exist"
	}
	return ""
}
