package committed

import "context"

type beyondKey struct{}

// Beyond returns a context with which client.FetchOrFail reads beyond open transactions.
func Beyond(ctx context.Context) context.Context { return context.WithValue(ctx, beyondKey{}, true) }

// IsBeyond reports whether a context is from Beyond.
func IsBeyond(ctx context.Context) bool { return ctx.Value(beyondKey{}) != nil }
