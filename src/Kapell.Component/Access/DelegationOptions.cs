namespace Kapell.Component.Access;

/// <summary>How a component's port has the API server authenticate and authorize its clients.</summary>
public sealed record DelegationOptions
{
    /// <summary>The kubeconfig for TokenReviews and for the cluster's authorities; empty for the component's own.</summary>
    public string AuthenticationKubeconfig { get; init; } = "";

    /// <summary>The kubeconfig for SubjectAccessReviews; empty for the component's own.</summary>
    public string AuthorizationKubeconfig { get; init; } = "";

    /// <summary>Authorities that no flag names are read from the ConfigMap <c>extension-apiserver-authentication</c>.</summary>
    public bool LooksUp { get; init; }

    /// <summary>The authorities of front proxies; empty for none.</summary>
    public string FrontProxyCaFile { get; init; } = "";

    public FrontProxy FrontProxy { get; init; } = FrontProxy.Usual;

    public TimeSpan KeepTokens { get; init; } = TimeSpan.FromSeconds(10);

    public TimeSpan KeepAllowed { get; init; } = TimeSpan.FromSeconds(10);

    public TimeSpan KeepDenied { get; init; } = TimeSpan.FromSeconds(10);
}
