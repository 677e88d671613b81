# Included by the Makefile: the container image, and its tests.

##@ Containers

IMAGE_PLATFORMS ?= $(filter $(PLATFORMS),$(RELEASE_PLATFORMS))
.PHONY: image
image: $(IMAGE_PLATFORMS:%=build-linux-%) ## make the container image in dist/, without Docker (IMAGE_PLATFORMS="armv6 armv7 arm64 amd64")
	@$(PACK) run . -version '$(VERSION)' -date '$(DATE)' -image '$(IMAGE_PLATFORMS)'

release: $(if $(IMAGE_PLATFORMS),image)

.PHONY: try-image
try-image: image ## run the image, the compose files and the StatefulSet's pods (root; needs podman runc containerd nftables kcat mosquitto-clients curl)
	EDGED_IMAGE="$(CURDIR)/dist/edged-$(VERSION)-image" IMAGE_PLATFORMS='$(IMAGE_PLATFORMS)' \
		go -C deploy/container test -count=1 -timeout $(TIMEOUT) -v $(if $(SHORT),-short) .
