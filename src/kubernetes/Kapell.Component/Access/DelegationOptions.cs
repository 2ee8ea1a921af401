namespace Kapell.Component.Access;

/// <summary>The settings with which a component's port delegates authentication and authorization to the API server.</summary>
public sealed record DelegationOptions
{
    /// <summary>The kubeconfig for TokenReviews and for the CA lookup; empty to use the component's own.</summary>
    public string AuthenticationKubeconfig { get; init; } = "";

    /// <summary>The kubeconfig for SubjectAccessReviews; empty for the component's own.</summary>
    public string AuthorizationKubeconfig { get; init; } = "";

    /// <summary>True if CAs that no flag names are read from the ConfigMap <c>extension-apiserver-authentication</c>.</summary>
    public bool LooksUp { get; init; }

    /// <summary>The CA file for front-proxy certificates; empty for none.</summary>
    public string FrontProxyCaFile { get; init; } = "";

    /// <summary>The allowed front proxies and their identity headers.</summary>
    public FrontProxy FrontProxy { get; init; } = FrontProxy.Usual;

    /// <summary>How long the result of a TokenReview is cached.</summary>
    public TimeSpan KeepTokens { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>How long an "allowed" decision is cached.</summary>
    public TimeSpan KeepAllowed { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>How long a "denied" decision is cached.</summary>
    public TimeSpan KeepDenied { get; init; } = TimeSpan.FromSeconds(10);
}
