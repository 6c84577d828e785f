# An example: agents on all hosts of the group "syncagent", the first of them with the admin key.
#   ansible-playbook -i hosts site.yml -e syncagent_package=../dist/syncagent_0.2.0_amd64.deb
# A second run changes nothing.
- hosts: syncagent
  become: true
  roles:
    - syncagent
