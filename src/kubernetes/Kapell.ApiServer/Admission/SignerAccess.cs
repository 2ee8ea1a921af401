using Kapell.ApiServer.Http;

namespace Kapell.ApiServer.Admission;

/// <summary>Authorizes the verbs approve, sign and attest on the synthetic resource <c>signers</c>.</summary>
internal static class SignerAccess
{
    public const string Group = "certificates.k8s.io";

    /// <summary>True if the user may use the verb on this signer, or on all signers of its domain.</summary>
    public static async ValueTask<bool> MayUseSignerAsync(this IAuthorizer access, UserInfo user, string verb, string signer,
        CancellationToken cancellation)
    {
        AuthorizationAttributes one = new() { User = user, Verb = verb, Group = Group, Version = "*", Resource = "signers", Name = signer };
        return (await access.AuthorizeAsync(one, cancellation)).Allowed
            || (await access.AuthorizeAsync(one with { Name = signer.Split('/')[0] + "/*" }, cancellation)).Allowed;
    }
}
