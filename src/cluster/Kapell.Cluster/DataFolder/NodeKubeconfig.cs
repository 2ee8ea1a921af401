namespace Kapell.Cluster.DataFolder;

/// <summary>The kubeconfig of a data folder's kubelet. Its user says which node the folder belongs to.</summary>
internal static class NodeKubeconfig
{
    private const string User = "system:node:";

    /// <returns>Null when the folder has no node yet.</returns>
    public static string? NodeName(ClusterLayout layout)
    {
        string file = layout.ConfFile("kubelet.kubeconfig");
        string text = File.Exists(file) ? File.ReadAllText(file) : "";
        int at = text.IndexOf(User, StringComparison.Ordinal);
        return at < 0 ? null : new string(
            [.. text[(at + User.Length)..].TakeWhile(static c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.')]);
    }
}
