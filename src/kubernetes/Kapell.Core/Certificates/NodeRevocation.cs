namespace Kapell.Core.Certificates;

/// <summary>The names that the API server, the signer and a node share for the certificates of removed nodes.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class NodeRevocation
{
    /// <summary>The reason of the cause in a 401 for a certificate that was valid before its node was removed.</summary>
    public const string Cause = "NodeRemoved";

    /// <summary>
    /// The annotation of a joining node's certificate request that asks for a certificate that begins now. The signer usually backdates by
    /// five minutes, which may reach before the node's removal.
    /// </summary>
    public const string NoBackdating = "kapell.io/valid-from-now";
}
