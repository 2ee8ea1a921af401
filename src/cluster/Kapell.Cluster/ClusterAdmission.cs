using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cluster;

/// <summary>The default admission configuration: Pod Security levels for unlabelled namespaces, and event rate limits.</summary>
internal static class ClusterAdmission
{
    private const string Settings = """
        # Settings of the API server's admission plugins. Change them as you like: they are read at every start.
        apiVersion: apiserver.config.k8s.io/v1
        kind: AdmissionConfiguration
        plugins:
        - name: PodSecurity
          configuration:
            apiVersion: pod-security.admission.config.k8s.io/v1
            kind: PodSecurityConfiguration
            # For namespaces without labels: privileged, baseline or restricted.
            defaults: {enforce: privileged, audit: privileged, warn: privileged}
            # Lists of names: usernames, runtimeClasses, namespaces. Add kube-system before you enforce a level.
            exemptions: {}
        # Only with: kapell up --enable-admission-plugins=EventRateLimit
        - name: EventRateLimit
          configuration:
            apiVersion: eventratelimit.admission.k8s.io/v1alpha1
            kind: Configuration
            limits:
            - {type: Namespace, qps: 50, burst: 1000}

        """;

    public static string SettingsFile(ClusterLayout layout) => layout.ConfFile("admission.yaml");

    public static void Ensure(ClusterLayout layout)
    {
        if (File.Exists(SettingsFile(layout)) && SpareCopy.IsGarbage(File.ReadAllBytes(SettingsFile(layout))))
        {
            throw new UpException($"{SettingsFile(layout)} is empty or damaged",
                "write your settings into it again, or remove it for the default ones");
        }

        if (!File.Exists(SettingsFile(layout)))
        {
            PrivateFile.Write(SettingsFile(layout), Encoding.UTF8.GetBytes(Settings));
        }
    }
}
