namespace Kapell.Lifecycle;

/// <summary>
/// The names of the small etcd values through which servers coordinate. Their keys begin with <see cref="Prefix"/>, outside the API
/// server's, so they stay readable while API servers restart.
/// </summary>
internal static class Notes
{
    public const string Prefix = "kapell.io/";

    /// <summary>The <see cref="ClusterEpoch"/>; missing in the first one.</summary>
    public const string Epoch = "epoch";

    /// <summary>
    /// The id of the store that wrote the note, then a line for each store that recoveries have replaced by it: its id, and the servers
    /// that it had. Ids are hexadecimal. Missing in the first epoch, and in epochs that an older program began.
    /// </summary>
    public const string Replaces = "replaces";

    /// <summary>With a server's name: its last start mark. The note stays until the server is removed.</summary>
    public const string Start = "starts/";

    /// <summary>With a server's name: it was removed, and only an invitation lets it join again.</summary>
    public const string Removed = "removed/";

    /// <summary>With a server's name: it was invited after its removal, so its start mark counts whatever the clocks said.</summary>
    public const string Invited = "invited/";

    /// <summary>The only one of <see cref="Facts.Authorities"/> that the last complete rotation has left.</summary>
    public const string Authority = "authority";

    /// <summary>The <see cref="RotationState"/>, and the prefix of all notes of a key rotation.</summary>
    public const string Rotation = "keys";

    /// <summary>The name of a removed server that knew the keys. The note stays until a rotation completes.</summary>
    public const string RotationDue = "keys/due";

    /// <summary>With a server's name: the last step that it has completed, as <c>ID STEP</c>.</summary>
    public const string StepDone = "keys/done/";

    /// <summary>With a server's name: the public key with which it asks for the new keys, as <c>ID KEY</c>.</summary>
    public const string KeysAsked = "keys/asked/";

    /// <summary>With a server's name: the new keys, encrypted to it, as <c>ID BOX</c>.</summary>
    public const string KeysGiven = "keys/box/";
}

/// <param name="Revision">The mod revision of the note's key.</param>
internal sealed record StoreNote(string Text, long Revision);
