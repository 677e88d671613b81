// It checks for no updates, and only this machine reaches it. The flow comes by the API that the editor's Deploy uses.
module.exports = {
  flowFile: 'flows.json', uiHost: '127.0.0.1', uiPort: Number(process.env.UI_PORT), credentialSecret: false,
  disableEditor: true, httpNodeRoot: false, telemetry: { enabled: false, updateNotification: false },
  externalModules: { palette: { allowInstall: false }, modules: { allowInstall: false } },
}
