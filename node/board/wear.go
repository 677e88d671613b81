package board

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"edged/internal/env"
)

const (
	wearEvery        = 10 * time.Minute
	wearSaveInterval = 6 * time.Hour
	wearSamples      = 145       // one day of intervals, plus one
	minWearUptime    = time.Hour // no rate before this uptime: a start writes more than usual
	sectorBytes      = 512       // in /sys/.../stat, whatever the sectors of the disk are
)

var wearFile = env.File[storedWear]{Name: "wear.json", MaxBytes: 4 << 10}

// Wear counts the bytes written to the card. It uses the block device's counters, which include other programs' writes,
// because those wear the same card. Without such counters it uses the store's own.
type Wear struct {
	stat string // sysfs file with the device's counters; empty: none
	dir  env.Dir
	own  func() (written, payload int64)
	// flushes is nil unless the device is an SD card. It returns the flushes of the store in this run.
	flushes func() int64

	mu         sync.Mutex
	tbw        int64 // rated endurance of the card in bytes; 0 if unknown
	before     int64 // written in earlier runs of this node
	first      int64 // the device's counter when this run began
	samples    []wearSample
	saved      time.Time // zero: the next save is due at once
	lostWrites bool      // the card lost synced writes, in this run or an earlier one
}

// storedWear is the content of the file.
type storedWear struct {
	Written int64
	Lies    bool
}

type wearSample struct {
	at      time.Duration // process uptime
	written int64         // in this run
	flushes int64
}

// WearFigures describes the wear of the card for operators.
type WearFigures struct {
	Written       int64   // bytes, while this node ran with this data directory
	PerDay        int64   // -1: not known yet
	Amplification float64 // bytes that the store wrote for each byte of records, 0 without records
	Days          int64   // until the card reaches its rated endurance; -1: not known
	// CardFlushesPerDay is 0 unless the device is an SD card, and the node has run for a day.
	CardFlushesPerDay int64
}

// OpenWear finds the device that dir is on, and reads what earlier runs saved in dir. root stands for /. tbw is the
// card's rated endurance in bytes, or 0. own returns the bytes that the store has written, and the bytes of log entries
// among them. dir "" is on no device.
func OpenWear(root, dir string, tbw int64, own func() (written, payload int64)) *Wear {
	w := &Wear{stat: deviceStat(root, dir), own: own, tbw: tbw, saved: time.Now()}
	w.attach(env.OnDisk(dir))
	w.first = w.device()
	w.samples = []wearSample{{}}
	return w
}

// CountFlushes gives the source of the store's flushes. They matter only on an SD card: an SSD or eMMC levels its wear
// far better. It is called once, before the first Sample.
func (w *Wear) CountFlushes(flushes func() int64) {
	kind, _ := os.ReadFile(filepath.Join(filepath.Dir(w.stat), "device", "type")) // Other devices lack the file.
	if w.stat != "" && strings.TrimSpace(string(kind)) == "SD" {
		w.flushes = flushes
	}
}

func (w *Wear) flushesNow() int64 {
	if w.flushes == nil {
		return 0
	}
	return w.flushes()
}

func (w *Wear) attach(dir env.Dir) {
	stored, _ := wearFile.Load(dir) // without it the sum begins again
	w.dir, w.before, w.lostWrites = dir, max(stored.Written, 0), stored.Lies
}

// deviceStat returns the sysfs stat file of the device that holds a directory, or "". For a disk partition it returns
// the file of the whole card.
func deviceStat(root, dir string) string {
	dev, ok := deviceOf(dir)
	if !ok {
		return ""
	}
	major, minor := dev>>8&0xfff, dev&0xff|dev>>12&0xfff00
	device, err := filepath.EvalSymlinks(filepath.Join(root, "sys/dev/block", fmt.Sprintf("%d:%d", major, minor)))
	if err != nil {
		return ""
	}
	if fileExists(filepath.Join(device, "partition")) {
		device = filepath.Dir(device)
	}
	return filepath.Join(device, "stat")
}

// device returns the bytes that the device has written since the boot; 0 if that is not known.
func (w *Wear) device() int64 {
	if w.stat == "" {
		return 0
	}
	b, err := os.ReadFile(w.stat)
	if err != nil {
		return 0
	}
	f := strings.Fields(string(b))
	if len(f) < 7 {
		return 0
	}
	n, _ := strconv.ParseInt(f[6], 10, 64)
	return n * sectorBytes
}

// writtenNow returns the bytes written in this run.
func (w *Wear) writtenNow() int64 {
	if w.stat != "" {
		return max(w.device()-w.first, 0)
	}
	written, _ := w.own()
	return written
}

// Sample takes a sample if one is due. age is the process uptime.
func (w *Wear) Sample(age time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last := w.samples[len(w.samples)-1]; age-last.at < wearEvery {
		return
	}
	written := w.writtenNow()
	if len(w.samples) == wearSamples {
		w.samples = append(w.samples[:0], w.samples[1:]...)
	}
	w.samples = append(w.samples, wearSample{age, written, w.flushesNow()})
}

// SetTBW sets the card's rated endurance in bytes.
func (w *Wear) SetTBW(tbw int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tbw = tbw
}

// Distrust records that the card lost synced writes. The mark survives a repair.
func (w *Wear) Distrust() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lostWrites, w.saved = true, time.Time{}
}

// Distrusted reports whether the card lost writes that it had confirmed.
func (w *Wear) Distrusted() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lostWrites
}

// Figures returns the current figures. The rate covers the last day, or this run if it is shorter.
func (w *Wear) Figures(age time.Duration) WearFigures {
	written := w.writtenNow()
	own, payload := w.own()
	w.mu.Lock()
	defer w.mu.Unlock()
	f := WearFigures{Written: w.before + written, PerDay: -1, Days: -1}
	if payload > 0 {
		f.Amplification = float64(own) / float64(payload)
	}
	from := w.samples[0]
	if span := age - from.at; span >= minWearUptime {
		f.PerDay = int64(float64(written-from.written) / span.Hours() * 24)
	}
	if span := age - from.at; span >= 24*time.Hour {
		f.CardFlushesPerDay = int64(float64(w.flushesNow()-from.flushes) / span.Hours() * 24)
	}
	if w.tbw > 0 && f.PerDay > 0 {
		f.Days = max(w.tbw-f.Written, 0) / f.PerDay
	}
	return f
}

// Save writes the sum and the mark of distrust for the next run. Unless atOnce is set it does so every 6 hours at most,
// and only after a mebibyte.
func (w *Wear) Save(atOnce bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	atOnce = atOnce || w.saved.IsZero()
	if !atOnce && time.Since(w.saved) < wearSaveInterval {
		return nil
	}
	written := w.writtenNow()
	if !atOnce && written < 1<<20 {
		return nil
	}
	w.saved = time.Now()
	return wearFile.Save(w.dir, storedWear{w.before + written, w.lostWrites})
}
