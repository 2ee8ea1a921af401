using System.Text;

namespace Kapell.Component.Pki;

/// <summary>Formats a self-contained kubeconfig, with embedded certificates and key.</summary>
internal static class KubeconfigText
{
    private const string Context = "kapell";

    public static string Of(string user, string server, string authorityPem, string certificatePem, string keyPem) =>
        Of(user, [(Context, server)], authorityPem, certificatePem, keyPem);

    /// <param name="servers">A context for each, with its name; the first one is the current context.</param>
    public static string Of(string user, IReadOnlyList<(string Name, string Url)> servers, string authorityPem, string certificatePem,
        string keyPem, string serverName = "")
    {
        static string Data(string text) => Convert.ToBase64String(Encoding.ASCII.GetBytes(text));
        string clusters = string.Concat(servers.Select(s => $"""
            - name: {s.Name}
              cluster:
                server: {s.Url}{(serverName.Length > 0 ? "\n    tls-server-name: " + serverName : "")}
                certificate-authority-data: {Data(authorityPem)}

            """));
        string contexts = string.Concat(servers.Select(s => $"""
            - name: {s.Name}
              context:
                cluster: {s.Name}
                user: {user}

            """));
        return $"""
            apiVersion: v1
            kind: Config
            current-context: {servers[0].Name}
            clusters:
            {clusters}contexts:
            {contexts}users:
            - name: {user}
              user:
                client-certificate-data: {Data(certificatePem)}
                client-key-data: {Data(keyPem)}

            """;
    }
}
