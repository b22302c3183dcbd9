terraform {
  required_providers {
    docker = { source = "kreuzwerker/docker" }
  }
}

resource "docker_network" "planned" {
  for_each = {
    default = null
    small   = { "com.docker.network.driver.mtu" = "1300" }
    asked   = { encrypted = "" }
    plain   = { encrypted = "false" }
  }
  name    = "shop_${each.key}"
  driver  = "overlay"
  options = each.value
  # Weft adds this option to each overlay network, as Docker Swarm does.
  lifecycle { ignore_changes = [options["com.docker.network.driver.overlay.vxlanid_list"]] }
}
