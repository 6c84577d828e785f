# An example: a network without a shared file, of all hosts of the group "syncagent". The first of them creates it.
#   ansible-playbook -i hosts site.yml -e syncagent_package=../dist/syncagent_0.11.0_amd64.deb
# A second run changes nothing, and --check works on hosts that are set up. docs/automation.md has a play for hosts that start from a shared file.
#
# The host syncagent_first needs the admin key only while the role adds a host. Before you rebuild it, set that variable to another member,
# and give that member the key. Otherwise the rebuilt host creates a second network, and the role fails on the others.
- hosts: syncagent
  become: true
  roles:
    - syncagent

# Those in the group "web" run the entries of the services file, see docs/services.md. That lets the admin key run commands as root there.
- hosts: syncagent:&web
  become: true
  tasks:
    - name: install nginx
      ansible.builtin.apt:
        name: nginx
        update_cache: true

    - name: follow the services file
      ansible.builtin.command: syncagent services enable
      changed_when: false      # it is safe to repeat
