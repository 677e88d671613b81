// Package feature names the feature flags that are newer than release 98a7dfe8. Package record lists them, but its API
// is frozen. See package metadata for how to add one.
package feature

import "edged/record"

// TransactionsV2 is transaction version 2 of KIP-890: each transaction has a producer epoch of its own.
var TransactionsV2 = record.Features[17]

// EmptyCleanup lets a topic have an empty cleanup.policy. It shares the flag of a feature of the same release.
var EmptyCleanup = TransactionsV2

// MQTTQueues keeps the waiting messages of sessions and bridges beyond retention; see package queue.
var MQTTQueues = record.Features[18]

// Ledger records the certificates in use and the retired authorities in the metadata; see package ledger.
var Ledger = record.Features[19]

// MixedGroups lets a consumer group have members of both protocols, and negative offsets; see package consumergroup.
var MixedGroups = record.Features[20]

// RuleSets allows MQTT rules for one listener, and patterns that deny. It shares the flag of a feature of the same release.
var RuleSets = MixedGroups

// OwnSummaries says that all nodes treat the topics of hourly summaries as the cluster's own. It shares the flag of a
// feature of the same release.
var OwnSummaries = MixedGroups
