using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Kapell.ApiServer.Http;
using Kapell.Core.Tokens;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authentication;

/// <summary>Authenticates bootstrap tokens, which are stored as secrets kube-system/bootstrap-token-ID.</summary>
/// <remarks>Kubernetes: plugin/pkg/auth/authenticator/token/bootstrap</remarks>
internal sealed partial class BootstrapTokens(IObjectLookup objects, TimeProvider time)
{
    public const string UserPrefix = "system:bootstrap:";
    private const string GroupDefault = "system:bootstrappers";

    public async ValueTask<AuthenticationResult> AuthenticateAsync(string token, CancellationToken cancellation)
    {
        if (BootstrapToken.Parse(token) is not { Id: { } id } shown)
        {
            return AuthenticationResult.Fail("unknown token");
        }

        KubeObject? secret = await objects.FindAsync("", "secrets", new ObjectKey(BootstrapToken.Namespace, BootstrapToken.NamePrefix + id),
            cancellation);
        if (secret is null || secret.IsDeleting || BootstrapToken.Of(secret) is not { } kept)
        {
            return AuthenticationResult.Fail("unknown token");
        }

        bool same = CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(kept.Secret), Encoding.UTF8.GetBytes(shown.Secret));
        if (!same || kept.IsExpired(time.GetUtcNow()) || !kept.MayAuthenticate)
        {
            return AuthenticationResult.Fail("token is not valid for authentication");
        }

        return kept.ExtraGroups.All(g => GroupForm().IsMatch(g))
            ? AuthenticationResult.Of(new UserInfo { Name = UserPrefix + id, Groups = [GroupDefault, .. kept.ExtraGroups] })
            : AuthenticationResult.Fail("token has invalid groups");
    }

    [GeneratedRegex("^system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]$", RegexOptions.CultureInvariant)]
    private static partial Regex GroupForm();
}
