// Package site takes one site with every kind of state through the acts of its owner. Most faults lie where two features
// meet, and the tests of a feature know only that feature. The package has only tests, which run real processes.
//
// A seed chooses a story: the shape of the site, and a list of acts. The story founds the site, and then repeats this:
//
//  1. The site lives a day, in which each kind of state changes (states_test.go).
//  2. The owner acts, with the commands of the guides (acts_test.go).
//  3. The owner types what edged advises, until the status is well (advice_test.go).
//  4. All that a user can see (look_test.go) must be what the model expects (model_test.go). An act may lose or change
//     only what its row in losses_test.go says.
//
// For example, a day sets the retained value of home/alarm to v7, a backup follows, and the next day sets v19. The row
// of a restore says that retained values are as in the backup, so a subscriber must then get v7.
//
// Five clients run all through a story (running_test.go, programs_test.go): an idempotent producer, a producer without
// idempotence, a consumer group, an MQTT publisher with QoS 1, and a persistent subscriber. Others start during an act,
// also at the empty node of a new card. After each act, all that was ever acknowledged to them must be stored and must
// have reached its reader, but for the losses (journal_test.go). An idempotent producer's records are there once, and
// in order. A client without a password knocks at each machine, and must never be acknowledged (stranger_test.go).
//
// With EDGED_SITE_ALL, each machine has a network namespace (lan_test.go), and the site has a shared address
// (address_test.go). Half of the clients use that address, and after each act exactly one member must hold it.
//
// hub_test.go has a story of its own: five shops and their hub, which head office sets up as the guide says.
//
// A new kind of state is a row of states, and a part of look. A new act is a row of acts, and a row of losses if it may
// lose something.
//
// These variables change a run. make site-stories sets them from SEED, ALL, FOR and BIN.
//
//	EDGED_SITE_SEED  the seeds to play in place of the fixed seeds, with spaces between them
//	EDGED_SITE_ALL   if set, stories also have the shared address, and the acts that need root or the last release
//	EDGED_SITE_TIME  begin stories with new seeds for this long, such as 10m
//	EDGED_SITE_BIN   the directory of the edged and edgectl to try, or a commit to build them from
//	EDGED_TEST_KEEP  a directory in which the cards, the logs and the backup of each story stay
package site
