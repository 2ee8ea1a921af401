using Kapell.ApiServer.Admission;
using Kapell.ApiServer.Audit;
using Kapell.ApiServer.Authentication;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Tracing;
using Kapell.Client;
using Kapell.Machinery.Settings;

namespace Kapell.ApiServer.Server;

/// <summary>Reads the file that a flag names with the parser of a start, but starts nothing.</summary>
internal static class SettingFiles
{
    /// <exception cref="FormatException">The file is invalid.</exception>
    /// <exception cref="KubeconfigException">A webhook's kubeconfig is invalid.</exception>
    public static void Check(string flag, string path, ServerOptions options)
    {
        switch (flag)
        {
            case "admission-control-config-file":
                AdmissionSettings.Read(path);
                break;
            case "audit-policy-file":
                AuditPolicy.Read(SettingsDocument.Load(path, File.OpenRead), static _ => { }); // The start logs the warnings.
                break;
            case "authentication-config":
                AuthenticationFile.Parse(path, File.ReadAllBytes(path), options.ServiceAccountIssuers);
                break;
            case "token-auth-file":
                _ = new StaticTokens(path, File.ReadAllBytes(path));
                break;
            case "tracing-config-file":
                TracingSettings.Parse(path, File.ReadAllBytes(path));
                break;
            case "audit-webhook-config-file" or "authentication-token-webhook-config-file" or "authorization-webhook-config-file":
                Kubeconfig.LoadRestConfig(path);
                break;
        }
    }
}
