namespace Kapell.Kubelet.LocalPath;

/// <summary>The name of the local-path provisioner, for code that also runs where the provisioner does not.</summary>
internal static class LocalPathName
{
    public const string Provisioner = "kapell.io/local-path";
}
