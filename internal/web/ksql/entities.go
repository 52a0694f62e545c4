package ksql

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/function"
)

// entityOf renders the result of a statement. It returns nil if there is nothing to show.
func entityOf(result *sql.Result) *ksqltypes.Entity {
	e := &ksqltypes.Entity{
		StatementText: result.Text,
		Warnings:      each(result.Warnings, func(text string) ksqltypes.Warning { return ksqltypes.Warning{Message: text} }),
	}
	switch a := result.Answer.(type) {
	case *sql.Command:
		e.Type, e.CommandID, e.CommandSequenceNumber = ksqltypes.TypeCommand, a.ID, &a.Sequence
		e.CommandStatus = &ksqltypes.CommandStatus{Status: success, Message: a.Message, QueryID: orNull(a.QueryID), Skipped: a.Skipped}
	case *sql.Done:
		if len(result.Warnings) == 0 {
			return nil
		}
		e.Type, e.Message = ksqltypes.TypeWarning, a.Message
	case *sql.RelationList:
		setRelations(e, a)
	case *sql.Relation:
		e.Type, e.SourceDescription = ksqltypes.TypeSourceDescription, new(describeSource(a))
	case *sql.QueryList:
		if a.Extended {
			e.Type, e.QueryDescriptions = ksqltypes.TypeQueryDescriptions, each(a.Queries, describeQuery)
		} else {
			e.Type, e.Queries = ksqltypes.TypeQueries, each(a.Queries, queryOf)
		}
	case *sql.Query:
		e.Type, e.QueryDescription = ksqltypes.TypeQueryDescription, new(describeQuery(a))
	case *sql.TopicList:
		setTopics(e, a)
	case *sql.FunctionList:
		e.Type, e.Functions = ksqltypes.TypeFunctions, each(a.Functions, func(f *function.Function) ksqltypes.Function {
			return ksqltypes.Function{Name: f.Name, Type: string(f.Kind), Category: f.Category, Description: f.Description}
		})
	case *sql.Function:
		setFunction(e, a.Function)
	case *sql.TypeList:
		e.Type, e.Types = ksqltypes.TypeTypes, map[string]ksqltypes.Schema{}
		for _, t := range a.Types {
			e.Types[t.Name] = schemaOf(t.Type)
		}
	case *sql.PropertyList:
		setProperties(e, a.Properties)
	case *sql.VariableList:
		e.Type, e.Variables = ksqltypes.TypeVariables, each(a.Variables, func(v sql.Variable) ksqltypes.Variable { return ksqltypes.Variable(v) })
	case *sql.Assertion:
		e.Type, e.TopicName, e.Subject, e.ID, e.Exists = ksqltypes.TypeAssertSchema, a.Topic, a.Subject, a.ID, &a.Exists
		if a.Topic != "" {
			e.Type = ksqltypes.TypeAssertTopic
		}
	default:
		setConnectors(e, a)
	}
	return e
}

// success is the status of every command that is answered.
const success = "SUCCESS"

func setRelations(e *ksqltypes.Entity, list *sql.RelationList) {
	switch {
	case list.Described:
		e.Type, e.SourceDescriptions = ksqltypes.TypeSourceDescriptions, each(list.Relations, describeSource)
	case list.Tables:
		e.Type, e.Tables = ksqltypes.TypeTables, each(list.Relations, sourceOf)
	default:
		e.Type, e.Streams = ksqltypes.TypeStreams, each(list.Relations, sourceOf)
	}
}

func setTopics(e *ksqltypes.Entity, list *sql.TopicList) {
	e.Type = ksqltypes.TypeTopics
	if list.Extended {
		e.Type = ksqltypes.TypeTopicsExtended
	}
	e.Topics = each(list.Topics, func(t sql.Topic) ksqltypes.Topic {
		topic := ksqltypes.Topic{Name: t.Name, Kind: t.Kind, ReplicaInfo: slices.Repeat([]int{t.Replicas}, t.Partitions)}
		if list.Extended {
			topic.Records = &t.Records
		}
		return topic
	})
}

func setFunction(e *ksqltypes.Entity, f *function.Function) {
	e.Type, e.Name, e.Description, e.FunctionType = ksqltypes.TypeFunction, f.Name, f.Description, string(f.Kind)
	e.Functions = each(f.Signatures, func(s function.Signature) ksqltypes.Function {
		return ksqltypes.Function{
			ReturnType: s.Result, Signature: s.Format(f.Name),
			Arguments: each(s.Params, func(p function.Param) ksqltypes.Argument {
				return ksqltypes.Argument{Name: p.Name, Type: p.Type, IsVariadic: p.Variadic}
			}),
		}
	})
}

func setProperties(e *ksqltypes.Entity, properties []sql.Property) {
	e.Type, e.OverwrittenProperties, e.DefaultProperties = ksqltypes.TypeProperties, []string{}, []string{}
	e.Properties = each(properties, func(p sql.Property) ksqltypes.Property {
		return ksqltypes.Property{Name: p.Name, Value: p.Value, Default: p.Default, Scope: "KSQL", Level: "QUERY", Editable: true}
	})
	for _, p := range properties {
		if p.Set {
			e.OverwrittenProperties = append(e.OverwrittenProperties, p.Name)
		} else {
			e.DefaultProperties = append(e.DefaultProperties, p.Name)
		}
	}
}

// each converts a list. The result is never nil, because clients expect [] and not null.
func each[A, B any](list []A, convert func(A) B) []B {
	out := make([]B, len(list))
	for i, a := range list {
		out[i] = convert(a)
	}
	return out
}

// nonEmpty returns the names other than "". The result is never nil.
func nonEmpty(names ...string) []string {
	return slices.DeleteFunc(append([]string{}, names...), func(name string) bool { return name == "" })
}

func orNull(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}
