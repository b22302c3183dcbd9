- hosts: localhost
  gather_facts: false
  tasks:
    - community.docker.docker_network:
        name: "shop_{{ item.key }}"
        driver: overlay
        driver_options: "{{ item.value }}"
      with_dict:
        default: {}
        small: { com.docker.network.driver.mtu: 1300 }
        asked: { encrypted: "" }
        plain: { encrypted: false }
