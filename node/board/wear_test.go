package board

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// card returns a tree that stands for /, in which dir is on the second partition of a device. written sets the figure of
// the device.
func card(t *testing.T) (root, dir string, written func(sectors int64)) {
	dir = t.TempDir()
	var st syscall.Stat_t
	if err := syscall.Stat(dir, &st); err != nil {
		t.Fatal(err)
	}
	dev := uint64(st.Dev)
	root = tree(t, map[string]string{
		"sys/devices/mmcblk0/stat": "", "sys/devices/mmcblk0/mmcblk0p2/partition": "2\n", "sys/devices/mmcblk0/mmcblk0p2/stat": "1 2 3 4 5 6 7 8 9 10 11\n",
		"sys/dev/block/other": "",
	})
	if err := os.Symlink("../../devices/mmcblk0/mmcblk0p2", filepath.Join(root, fmt.Sprintf("sys/dev/block/%d:%d", dev>>8&0xfff, dev&0xff|dev>>12&0xfff00))); err != nil {
		t.Fatal(err)
	}
	written = func(sectors int64) {
		text := fmt.Sprintf("    1   2   3   4   5   6 %8d   8   0   9  10\n", sectors)
		if err := os.WriteFile(filepath.Join(root, "sys/devices/mmcblk0/stat"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	written(1 << 20)
	return root, dir, written
}

func TestWear_theDevicesFiguresAndTheDaysLeft(t *testing.T) {
	root, dir, written := card(t)
	payload := int64(0)
	own := func() (int64, int64) { return 3 * payload, payload }
	w := OpenWear(root, dir, 100e9, own)
	if f := w.Figures(time.Second); f.PerDay != -1 || f.Days != -1 || f.Written != 0 || f.Amplification != 0 {
		t.Errorf("at the start: %+v", f)
	}
	payload = 1000
	gb := int64(1e9) / sectorBytes
	written(1<<20 + gb) // by the start
	if f := w.Figures(time.Hour - 1); f.PerDay != -1 || f.Days != -1 || f.Written != gb*sectorBytes {
		t.Errorf("in the first hour: %+v", f)
	}
	for hour := range 30 {
		written(1<<20 + int64(hour)*gb)
		for m := range 6 {
			w.Sample(time.Duration(hour)*time.Hour + time.Duration(m)*10*time.Minute)
		}
	}
	f := w.Figures(29*time.Hour + 50*time.Minute)
	if f.Written/1e9 < 28 || f.Written/1e9 > 29 || f.PerDay/1e9 < 23 || f.PerDay/1e9 > 25 || f.Amplification != 3 {
		t.Errorf("a gigabyte an hour: %+v", f)
	}
	if want := (100e9 - f.Written) / f.PerDay; f.Days != want {
		t.Errorf("%d days, want %d", f.Days, want)
	}
	if err := w.Save(true); err != nil {
		t.Fatal(err)
	}
	if again := OpenWear(root, dir, 0, own).Figures(0); again.Written != f.Written || again.Days != -1 {
		t.Errorf("after a restart: %+v", again)
	}
}

func TestWear_withoutADeviceTheStoreCounts(t *testing.T) {
	w := OpenWear(t.TempDir(), "", 0, func() (int64, int64) { return 500, 100 })
	if f := w.Figures(time.Hour); f.Written != 500 || f.PerDay != 12000 || f.Amplification != 5 {
		t.Errorf("%+v", f)
	}
	if err := w.Save(true); err != nil {
		t.Error(err)
	}
}

func TestWear_countsTheFlushesOfADayOnlyOnAnSDCard(t *testing.T) {
	for kind, want := range map[string]int64{"SD": 20 * 86_400, "MMC": 0} {
		root, dir, _ := card(t)
		device := filepath.Join(root, "sys/devices/mmcblk0/device")
		if err := errors.Join(os.Mkdir(device, 0o700),
			os.WriteFile(device+"/type", []byte(kind+"\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
		var age time.Duration
		w := OpenWear(root, dir, 0, func() (int64, int64) { return 0, 0 })
		w.CountFlushes(func() int64 { return 20 * int64(age/time.Second) })
		for ; age < 24*time.Hour; age += wearEvery {
			w.Sample(age)
			if early := w.Figures(age).CardFlushesPerDay; early != 0 {
				t.Fatalf("after %v the figure is %d", age, early)
			}
		}
		if got := w.Figures(age).CardFlushesPerDay; got != want {
			t.Errorf("%s: %d flushes a day, want %d", kind, got, want)
		}
	}
}
