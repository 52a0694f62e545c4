package amqp10

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// bindingOf returns a binding to a queue or an exchange, of which exactly one must be named.
func bindingOf(source, queue, exchange, key string) (*metadata.Binding, error) {
	if (queue == "") == (exchange == "") {
		return nil, refuse(invalidField, "a binding needs either a destination queue or a destination exchange")
	}
	return &metadata.Binding{Source: source, Destination: queue + exchange, ToExchange: exchange != "", Key: key}, nil
}

func postBinding(r *request) (int, wire.Value, error) {
	args := route.Table(r.arguments())
	x, err := bindingOf(r.text("source"), r.text("destination_queue"), r.text("destination_exchange"), r.text("binding_key"))
	if err = cmp.Or(r.invalid, err); err != nil {
		return noContent(err)
	}
	x.Arguments = args
	return noContent(r.Bind(x))
}

// queried returns the binding that the request's query names, without arguments.
func (r *request) queried() (*metadata.Binding, error) {
	return bindingOf(r.query.Get("src"), r.query.Get("dstq"), r.query.Get("dste"), r.query.Get("key"))
}

func getBindings(r *request) (int, wire.Value, error) {
	x, err := r.queried()
	if err != nil {
		return noContent(err)
	}
	long, short := "destination_queue", "dstq"
	if x.ToExchange {
		long, short = "destination_exchange", "dste"
	}
	text, escape := wire.String, url.PathEscape
	location := fmt.Sprintf("/bindings/src=%s;%s=%s;key=%s;args=", escape(x.Source), short, escape(x.Destination), escape(x.Key))
	var list []wire.Value
	found, err := r.Bindings(x)
	for _, b := range found {
		list = append(list, wire.Map(
			text("source"), text(b.Source), text(long), text(b.Destination), text("binding_key"), text(b.Key),
			text("arguments"), wire.ValueOf(convert.AppendMap(nil, field.Table(b.Arguments))), text("location"), text(location+hashOf(b.Arguments)),
		))
	}
	return http.StatusOK, wire.List(list...), err
}

func deleteBinding(r *request) (int, wire.Value, error) {
	x, err := r.queried()
	if err != nil {
		return noContent(err)
	}
	hash := r.query.Get("args")
	if hash == "" {
		return noContent(r.Unbind(x))
	}
	found, err := r.Bindings(x)
	for i := range found {
		if hashOf(found[i].Arguments) == hash {
			return noContent(r.Unbind(&found[i]))
		}
	}
	return noContent(err)
}

// hashOf identifies a binding's arguments in its location. Clients rely on "" for none.
func hashOf(args route.Table) string {
	if len(args) == 0 {
		return ""
	}
	sum := sha256.Sum256(args)
	return hex.EncodeToString(sum[:16])
}
