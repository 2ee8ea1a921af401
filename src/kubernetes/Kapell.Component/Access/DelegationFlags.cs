using Kapell.Base;

namespace Kapell.Component.Access;

/// <summary>The flags of delegated authentication and authorization, for the ports of controller manager and scheduler.</summary>
internal static class DelegationFlags
{
    /// <returns>A function that builds the options; call it after the flags are parsed.</returns>
    public static Func<DelegationOptions> Add(FlagSet flags)
    {
        DelegationOptions usual = new();
        FlagValue<string> authentication = flags.String("authentication-kubeconfig", "",
            "Kubeconfig for TokenReviews and the client CA lookup. If empty, the component's own is used, for TokenReviews only.");
        FlagValue<bool> skips = flags.Bool("authentication-skip-lookup", false,
            "Do not read missing CAs from the ConfigMap kube-system/extension-apiserver-authentication.");
        flags.NoEffect("authentication-tolerate-lookup-failure", true,
            "a failed lookup is logged and retried; until it succeeds, the affected client certificates are not accepted");
        FlagValue<TimeSpan> tokens = flags.Duration("authentication-token-webhook-cache-ttl", usual.KeepTokens,
            "How long a TokenReview result is cached.");
        FlagValue<string> authorization = flags.String("authorization-kubeconfig", "",
            "Kubeconfig for SubjectAccessReviews; empty for the component's own.");
        FlagValue<TimeSpan> allowed = flags.Duration("authorization-webhook-cache-authorized-ttl", usual.KeepAllowed,
            "How long an allowed decision is cached.");
        FlagValue<TimeSpan> denied = flags.Duration("authorization-webhook-cache-unauthorized-ttl", usual.KeepDenied,
            "How long a denied decision is cached.");
        FlagValue<string> proxyCa = flags.String("requestheader-client-ca-file", "",
            "CA file for front proxies, which pass the user's identity in request headers.");
        FlagValue<IReadOnlyList<string>> names = flags.List("requestheader-allowed-names", [],
            "Allowed common names of front proxies; empty allows any.");
        FlagValue<IReadOnlyList<string>> users = flags.List("requestheader-username-headers", usual.FrontProxy.UserHeaders,
            "Headers with the user name.");
        FlagValue<IReadOnlyList<string>> uids = flags.List("requestheader-uid-headers", [], "Headers with the user's UID.");
        FlagValue<IReadOnlyList<string>> groups = flags.List("requestheader-group-headers", usual.FrontProxy.GroupHeaders,
            "Headers with groups.");
        FlagValue<IReadOnlyList<string>> extra = flags.List("requestheader-extra-headers-prefix", usual.FrontProxy.ExtraPrefixes,
            "Prefixes of headers with the user's extra fields.");
        return () => new DelegationOptions
        {
            AuthenticationKubeconfig = authentication.Value, AuthorizationKubeconfig = authorization.Value,
            LooksUp = authentication.Value.Length > 0 && !skips.Value, FrontProxyCaFile = proxyCa.Value,
            FrontProxy = new FrontProxy(names.Value, users.Value, uids.Value, groups.Value, extra.Value),
            KeepTokens = tokens.Value, KeepAllowed = allowed.Value, KeepDenied = denied.Value,
        };
    }
}
