# An example: agents on all hosts of the group "syncagent", the first of them with the admin key.
#   ansible-playbook -i hosts site.yml -e syncagent_package=../dist/syncagent_0.7.0_amd64.deb
# A second run changes nothing.
- hosts: syncagent
  become: true
  roles:
    - syncagent

# Those in the group "web" serve the certificates below /certs/web, see docs/certificates.md.
- hosts: syncagent:&web
  become: true
  tasks:
    - name: install nginx
      ansible.builtin.apt:
        name: nginx

    - name: let it read the mirrored sites
      ansible.builtin.copy:
        content: "include /etc/ssl/web/*/*.conf;\n"
        dest: /etc/nginx/conf.d/syncagent.conf
        mode: "0644"

    - name: mirror the certificates, and reload nginx after each change
      ansible.builtin.command:
        cmd: >-
          syncagent mirror /certs/web /etc/ssl/web --service web --file-mode 0600 --check 'nginx -t' --rollback
          --on-change 'systemctl reset-failed nginx; systemctl reload-or-restart nginx'
        creates: /etc/syncagent/mirror-web.env
