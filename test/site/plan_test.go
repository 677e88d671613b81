//go:build linux

package site

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// This file makes a story of a seed. It is pure.

type shape string

const (
	oneNode       shape = "one node"
	threeNodes    shape = "three nodes"
	twoAndWitness shape = "two nodes and a witness"
)

var shapes = []shape{oneNode, threeNodes, twoAndWitness}

// release says what a site runs.
//
//	         upgrade              finish
//	last <------------> upgraded --------> current
//	         go back
type release int

const (
	current release = iota
	last
	upgraded
)

// stage is what decides which acts are possible.
type stage struct {
	shape   shape
	grown   bool
	release release
}

func (s stage) isCluster() bool       { return s.grown }
func (s stage) isAlone() bool         { return !s.grown }
func (s stage) mayGrow() bool         { return !s.grown && s.shape != oneNode }
func (s stage) runsLastRelease() bool { return s.release == last }
func (s stage) isUpgraded() bool      { return s.release == upgraded }

func (s *stage) grow()    { s.grown = true }
func (s *stage) shrink()  { s.grown = false }
func (s *stage) upgrade() { s.release = upgraded }
func (s *stage) goBack()  { s.release = last }
func (s *stage) finish()  { s.release = current }

// actsOfStory is the length of a story.
const actsOfStory = 6

type story struct {
	seed uint64
	// hasAllActs is true if the story may have the acts that need root or the last release.
	hasAllActs bool
	shape      shape
	// foundedOn is the release with which the site begins.
	foundedOn release
	acts      []act
}

func plan(seed uint64, hasAllActs bool) story {
	random := rand.New(rand.NewPCG(seed, 0))
	st := story{seed: seed, hasAllActs: hasAllActs, shape: shapes[seed%uint64(len(shapes))]}
	if hasAllActs && random.IntN(3) == 0 {
		st.foundedOn = last
	}
	now := stage{shape: st.shape, release: st.foundedOn}
	for range actsOfStory {
		possible := slices.DeleteFunc(slices.Clone(acts), func(a act) bool { return !st.mayGoOnWith(a, now) })
		next := possible[random.IntN(len(possible))]
		if next.then != nil {
			next.then(&now)
		}
		st.acts = append(st.acts, next)
	}
	return st
}

func (st story) mayGoOnWith(a act, now stage) bool {
	switch {
	case a.needs != needsNothing && !st.hasAllActs:
		return false
	case now.mayGrow():
		return a.name == "grow"
	case now.runsLastRelease(): // The stories do not look for the faults of that release.
		return a.needs == needsLastRelease && a.when(now)
	}
	isRepeated := len(st.acts) > 0 && st.acts[len(st.acts)-1].name == a.name
	return !isRepeated && (a.when == nil || a.when(now))
}

func (st story) String() string {
	var names []string
	for _, a := range st.acts {
		names = append(names, a.name)
	}
	return fmt.Sprintf("seed %d, %s: %s", st.seed, st.shape, strings.Join(names, ", "))
}
