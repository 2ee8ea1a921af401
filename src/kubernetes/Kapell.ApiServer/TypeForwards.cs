using System.Runtime.CompilerServices;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Registry.CustomResources;
using Kapell.ApiServer.Tables;

// Type forwards for public types in Kapell.Kinds, so that programs compiled against Kapell.ApiServer still find them.
[assembly: TypeForwardedTo(typeof(BuiltinResources))]
[assembly: TypeForwardedTo(typeof(BuiltinSchemas))]
[assembly: TypeForwardedTo(typeof(CustomType))]
[assembly: TypeForwardedTo(typeof(HumanDuration))]
[assembly: TypeForwardedTo(typeof(NameRule))]
[assembly: TypeForwardedTo(typeof(PrinterColumn))]
[assembly: TypeForwardedTo(typeof(RequestFacts))]
[assembly: TypeForwardedTo(typeof(ResourceDefinition))]
[assembly: TypeForwardedTo(typeof(ResourceSet))]
[assembly: TypeForwardedTo(typeof(RuntimeConfig))]
[assembly: TypeForwardedTo(typeof(SubresourceDefinition))]
[assembly: TypeForwardedTo(typeof(UserInfo))]
[assembly: TypeForwardedTo(typeof(WebhookConversion))]
