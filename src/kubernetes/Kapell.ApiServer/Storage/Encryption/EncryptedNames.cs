using Kapell.ApiServer.Registry;
using Kapell.Base;

namespace Kapell.ApiServer.Storage.Encryption;

/// <summary>The resource names of an EncryptionConfiguration, such as <c>secrets</c>, <c>*.batch</c> and <c>*.</c>.</summary>
/// <remarks>Kubernetes: apiserver/pkg/apis/apiserver/validation/validation_encryption.go</remarks>
internal static class EncryptedNames
{
    /// <summary>Removes the dot of the core group from a name such as <c>secrets.</c>.</summary>
    public static string Normal(string name) => name.EndsWith('.') && name != "*." ? name[..^1] : name;

    public static bool Covers(string pattern, string name) => pattern == "*.*" || pattern == name || pattern == "*." + GroupOf(name);

    /// <summary>The reason why a name is invalid, or null.</summary>
    /// <param name="name">The name.</param>
    /// <param name="beside">The other names of its rule.</param>
    /// <param name="earlier">The names of the rules before.</param>
    public static string? Fault(string name, IEnumerable<string> beside, IEnumerable<string> earlier) => (name, GroupOf(name)) switch
    {
        ("*", _) => "use '*.' to encrypt all the resources of the core API group, or '*.*' to encrypt all resources",
        _ when name.Any(char.IsUpper) => "resource name should not contain capital letters",
        ("apiserveripinfo" or "serviceipallocations" or "servicenodeportallocations", _) =>
            "resources without a REST API cannot be encrypted",
        (_, "events.k8s.io") => "events are stored in the core API group: use 'events' instead",
        (_, "extensions") => "the group 'extensions' has been removed and cannot be used for encryption",
        (not "*.*", "*") => "encrypting the same resource across groups is not supported",
        _ when beside.FirstOrDefault(other => Covers(other, name)) is { } other => $"overlaps with \"{other}\" in the same list",
        _ when earlier.FirstOrDefault(other => other.StartsWith('*') && Covers(other, name)) is { } other =>
            $"is masked by the earlier rule \"{other}\"",
        _ => Misspelling(name),
    };

    private static string GroupOf(string name) => name.Split('.', 2) is [_, var group] ? group : "";

    // Upstream accepts a name that no resource can have, and encrypts nothing. A custom resource's group always has a dot.
    private static string? Misspelling(string name)
    {
        if (name is "*." or "*.*")
        {
            return null;
        }

        string resource = name.Split('.')[0];
        if (resource.Length == 0
            || name[(resource == "*" ? 1 : 0)..].Any(static c => !char.IsAsciiLetterOrDigit(c) && c is not ('.' or '-')))
        {
            return "is not a resource name; write RESOURCE or RESOURCE.GROUP, one to a list item";
        }

        string[] known = [.. BuiltinResources.All.Select(static d => d.Group.Length == 0 ? d.Plural : $"{d.Plural}.{d.Group}")];
        if (resource == "*" || GroupOf(name).Contains('.', StringComparison.Ordinal) || known.Contains(name))
        {
            return null;
        }

        return (Array.Find(known, k => k.Split('.')[0] == resource) ?? Closest.To(name, known)) is { } meant
            ? $"there is no such resource; did you mean {meant}?" : null;
    }
}
