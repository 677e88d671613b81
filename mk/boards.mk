# Included by the Makefile: tests on emulated ARM boards.

# Packages whose tests are run on an emulated ARMv6: those that read, keep and copy bytes.
ARM_PKGS  ?= ./record ./storage ./partition ./transport/...
ARM_SHORT ?= ./record
qemu_armv6 := qemu-arm-static -cpu arm1176
qemu_armv7 := qemu-arm-static -cpu cortex-a7
# A Pi 3 or later under a 32-bit system.
qemu_armv8 := qemu-arm-static -cpu max
qemu_arm64 := qemu-aarch64-static -cpu cortex-a53
# Pages as a Pi 5 has them.
qemu_arm64-16k  := qemu-aarch64-static -p 16384
build_arm64-16k := arm64

test_armv6 = EDGED_TEST_EMULATED=1 GOARCH=arm GOARM=6 $(TEST)

##@ Further tests

.PHONY: test-arm
test-arm: round-trip-armv6 round-trip-armv7 round-trip-arm64 round-trip-arm64-16k ## run core tests and clusters on emulated ARM boards (needs qemu-user-static)
	$(test_armv6) -timeout 60m -p 1 -exec '$(qemu_armv6)' $(ARM_PKGS)

.PHONY: test-arm-short
test-arm-short: round-trip-armv6 ## run a small part of that, on an ARMv6
	$(test_armv6) -timeout $(TIMEOUT) -exec '$(qemu_armv6)' $(ARM_SHORT)
	$(test_armv6) -run CRC32C -exec '$(qemu_armv8)' ./record

# round-trip-% of each emulated machine; the binaries are those of its name, or of build_%.
round_trips := $(patsubst %,round-trip-%,armv6 armv7 arm64 arm64-16k)
.PHONY: $(round_trips)
.SECONDEXPANSION:
$(round_trips): round-trip-%: build-linux-$$(or $$(build_$$*),$$*)
	@mkdir -p bin/emulated-$*; for c in edged edgectl; do \
		printf '#!/bin/sh\nexec %s "%s" "$$@"\n' '$(qemu_$*)' "$(CURDIR)/bin/linux-$(or $(build_$*),$*)/$$c" >bin/emulated-$*/$$c; \
		chmod +x bin/emulated-$*/$$c; \
	done
	bin/emulated-$*/edged version
	bin/emulated-$*/edgectl --version
	EDGED_TEST_EMULATED=1 EDGED_TEST_BIN="$(CURDIR)/bin/emulated-$*" $(TEST) -count=1 -timeout $(TIMEOUT) -run '^TestRoundTrip_' ./test
