package definitions

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/ops"
)

// queueSettingsInfo has the settings of a queue that its arguments and SQS attributes do not give it, in the form that
// 'polylog queue alter' takes.
type queueSettingsInfo struct {
	Name     string `json:"name"`
	Vhost    string `json:"vhost,omitempty"`
	Settings texts  `json:"settings"`
}

func (x *queueSettingsInfo) definition(im *importing) definition {
	x.Vhost = im.vhostOf(x.Vhost)
	what := called("queue settings of", x.Name, x.Vhost)
	return definition{what, func(ctx context.Context) error {
		t := im.to.TopicOf(x.Vhost, x.Name)
		switch {
		case t == nil:
			return errNoSuchObject
		case !im.hasCreated(objectID{x.Vhost, x.Name}):
			return kept(ops.CompareSettings(t, x.Settings))
		}
		err := im.to.SetQueueSettings(ctx, t, x.Settings)
		if target := x.Settings[ops.DeadLetterTargetSetting]; err == nil && target != "" && im.to.TopicOf(x.Vhost, target) == nil {
			im.note(what, importWarning{fmt.Errorf("its dead-letter target '%s' does not exist; dead letters are dropped until it does", target)})
		}
		return err
	}}
}
