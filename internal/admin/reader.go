package admin

import (
	"context"

	"edged/rights"
)

type readerKey struct{}

// WithReader gives a handler the client's right to read keys, for an answer that holds parts of records.
func WithReader(ctx context.Context, mayRead func(topic, key string) bool) context.Context {
	return context.WithValue(ctx, readerKey{}, mayRead)
}

// MayRead returns the check of WithReader. Without one, nothing may be read.
func MayRead(ctx context.Context) func(topic, key string) bool {
	if mayRead, ok := ctx.Value(readerKey{}).(func(topic, key string) bool); ok {
		return mayRead
	}
	return func(string, string) bool { return false }
}

// Reader returns the check of a client's right to read keys.
func Reader(p *rights.Policy, who rights.Who) func(topic, key string) bool {
	show := p.KeyCheck(who)
	return func(topic, key string) bool {
		return p.May(who, rights.Read, rights.Resource{Kind: rights.Topic, Name: topic}) && (show == nil || show([]byte(key)))
	}
}
