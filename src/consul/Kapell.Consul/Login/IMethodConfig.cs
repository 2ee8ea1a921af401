using Kapell.Base;
using Kapell.Consul.Tables;

namespace Kapell.Consul.Login;

/// <summary>The <c>Config</c> of an auth method of any type.</summary>
internal interface IMethodConfig
{
    /// <summary>The variables that a rule's <c>BindName</c> may use, each as MAP.NAME.</summary>
    string[] Variables { get; }

    /// <summary>The paths that a rule's <c>Selector</c> may use.</summary>
    string[] Selectors { get; }

    /// <exception cref="FormatException">A setting is unknown or invalid.</exception>
    static IMethodConfig Of(AuthMethod method) => method.Type switch
    {
        "jwt" => new JwtMethod(method),
        KubernetesMethod.Type => new KubernetesMethod(method),
        _ => throw new ConsulException($"Invalid Auth Method: the Type must be jwt or kubernetes, not {GoQuote.Of(method.Type)}"),
    };

    /// <exception cref="ConsulException">No login could succeed with these settings.</exception>
    void Validate();
}
