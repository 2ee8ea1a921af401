namespace Kapell.Kube.Tests.Server;

/// <summary>The kubeconfig that points a server to a webhook, which <see cref="FakeBackends.Webhook"/> answers.</summary>
internal static class TestKubeconfig
{
    public static string Write(DirectoryInfo folder)
    {
        string path = Path.Combine(folder.FullName, "webhook.kubeconfig");
        File.WriteAllText(path, $$$"""
            clusters: [{name: hook, cluster: {server: "https://127.0.0.1:10443/ask", tls-server-name: hook.default.svc, certificate-authority-data: {{{FakeBackends.Bundle}}}}}]
            users: [{name: me, user: {token: secret}}]
            contexts: [{name: it, context: {cluster: hook, user: me}}]
            current-context: it
            """);
        return path;
    }
}
