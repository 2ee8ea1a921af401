using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.Component.Access;

/// <summary>An authenticated client's user name and groups, from its certificate or from a TokenReview.</summary>
public sealed record ClientIdentity(string User, IReadOnlyList<string> Groups)
{
    private const string Authenticated = "system:authenticated";

    /// <summary>The identity of requests without credentials.</summary>
    public static readonly ClientIdentity Anonymous = new("system:anonymous", ["system:unauthenticated"]);

    /// <summary>The user's unique ID; empty if unknown.</summary>
    public string Uid { get; init; } = "";

    /// <summary>The user's <c>extra</c> attributes; an undefined element if absent.</summary>
    public JsonElement Extra { get; init; }

    /// <summary>
    /// Reads the user from a certificate's common name and the groups from its organizations; null without a common name.
    /// </summary>
    public static ClientIdentity? Of(X509Certificate2 certificate) =>
        CertificateSubject.Of(certificate) is { CommonName.Length: > 0 } subject
            ? new ClientIdentity(subject.CommonName, [.. subject.Organizations, Authenticated])
            : null;

    /// <summary>Reads the identity from a TokenReview's result and adds the group system:authenticated.</summary>
    /// <param name="user">The <c>status.user</c> of a TokenReview.</param>
    public static ClientIdentity Of(JsonElement user)
    {
        List<string> groups = [.. user.Items("groups").Where(g => g.ValueKind == JsonValueKind.String).Select(g => g.GetString()!)];
        if (!groups.Contains(Authenticated))
        {
            groups.Add(Authenticated);
        }

        return new ClientIdentity(user.Text("username"), groups) { Uid = user.Text("uid"), Extra = user.Get("extra") };
    }
}
